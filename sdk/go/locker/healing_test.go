package locker_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/locker"
	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
)

func testAgent(t *testing.T) *raftlocktest.Agent {
	t.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar"))
	return raftlocktest.Start(t)
}

func TestLockerOutlivesItsSession(t *testing.T) {
	agent, lost := testAgent(t), make(chan error, 1)
	l := locker.ForClient(agent.Client(), "a", func(err error) { lost <- err })
	l.Lock()
	agent.Expire()
	if err := <-lost; !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("the reason is %v", err)
	}
	l.Unlock()
	l.Lock()
	defer l.Unlock()
	if _, err := l.Token(); err != nil {
		t.Error(err)
	}
}

func TestLateUnlockLeavesTheNextHolderAlone(t *testing.T) {
	agent := testAgent(t)
	client, ctx := agent.Client(), t.Context()
	n := locker.NewNamed(client)
	if err := errors.Join(n.Lock(ctx, "a"), n.Lock(ctx, "b")); err != nil {
		t.Fatal(err)
	}
	next := make(chan error, 1)
	go func() { next <- n.Lock(ctx, "a") }()
	agent.LoseName("a")
	for err := error(nil); !errors.Is(err, raftlock.ErrLost); _, err = n.Token("a") {
		if info, err := client.Get(ctx, "a"); err != nil || info.Held {
			t.Fatalf("taken again before the first Unlock: %+v, %v", info, err)
		}
	}
	if err := n.Unlock(ctx, "a"); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("the late Unlock: %v", err)
	}
	if err := <-next; err != nil {
		t.Fatal(err)
	}
	token, err := n.Token("a")
	if info, _ := client.Get(ctx, "a"); err != nil || info.Token != token {
		t.Errorf("the next holder has token %d, and the cluster %d: %v", token, info.Token, err)
	}
	if err := errors.Join(n.Unlock(ctx, "a"), n.Unlock(ctx, "b")); err != nil {
		t.Error(err)
	}
	if err := n.Unlock(ctx, "a"); !errors.Is(err, raftlock.ErrNotHeld) {
		t.Errorf("one Unlock too many: %v", err)
	}
}

func TestFailedLockLeavesTheNameFree(t *testing.T) {
	n := locker.NewNamed(testAgent(t).Client())
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 { // it fails before or after it has its turn, by chance
		if err := n.Lock(ended, "a"); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	if err := errors.Join(n.Lock(t.Context(), "a"), n.Unlock(ended, "a")); err != nil {
		t.Error(err)
	}
}
