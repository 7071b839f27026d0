package locker_test

import (
	"testing"

	"github.com/raftlock/raftlock/sdk/go/internal/reused"
	"github.com/raftlock/raftlock/sdk/go/locker"
)

func TestNamesAreCopied(t *testing.T) {
	client := testAgent(t).Client()
	session, err := client.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = session.Close(t.Context()) }()
	var m reused.Memory
	lockers := []*locker.Locker{
		locker.ForClient(client, m.String("order"), nil), locker.New(session, m.String("order"), nil),
	}
	named := locker.NewNamed(client)
	if err := named.Lock(t.Context(), m.String("order")); err != nil {
		t.Fatal(err)
	}
	m.Overwrite()
	for i, l := range lockers {
		if l.String() != `lock "order"` {
			t.Errorf("locker %d is for the %v", i, l)
		}
	}
	if err := named.Unlock(t.Context(), "order"); err != nil {
		t.Error(err)
	}
}
