package kubelock_test

import (
	"context"
	"testing"
	"unsafe"

	"k8s.io/client-go/tools/leaderelection/resourcelock"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/kubelock"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// This test cannot use package reused, which the version of the SDK in go.mod does not have.
func TestStringsAreCopied(t *testing.T) {
	client, err := raftlock.NewClient(raftlock.WithSocket(devagent.Start(t, bin).Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	memory := []byte("one")
	text := unsafe.String(&memory[0], len(memory))
	lock, _ := kubelock.New(t.Context(), client, nil, text, text)
	copy(memory, "###")
	if lock.Describe() != `raftlock "one"` || lock.Identity() != "one" {
		t.Errorf("%s has the identity %q", lock.Describe(), lock.Identity())
	}
	type record = resourcelock.LeaderElectionRecord
	for i, write := range []func(context.Context, record) error{lock.Create, lock.Update} {
		copy(memory, "one")
		r := record{HolderIdentity: text, PreferredHolder: text}
		setString(&r.Strategy, text)
		if err := write(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		copy(memory, "###")
		got, _, err := lock.Get(t.Context())
		if err != nil || *got != (record{HolderIdentity: "one", PreferredHolder: "one", Strategy: "one"}) {
			t.Errorf("after write %d: %+v, %v", i, got, err)
		}
	}
}

// setString avoids importing the package of the field's type.
func setString[S ~string](field *S, s string) { *field = S(s) }
