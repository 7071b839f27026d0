package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The Raft server of an agent can be stopped and started while the agent runs, as often as the
// leader says. Here the agent is the whole cluster, so its applications wait meanwhile, and go
// on afterwards. If a file of the server is gone by then, the server does not start: it would
// have forgotten its votes.
func TestRaftServerStartsAgain(t *testing.T) {
	o := alone(t)
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	run, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- d.Run(run) }()
	ctx := within(t)
	s := openSession(ctx, t, o)
	held, err := s.Lock(ctx, "x")
	if err != nil {
		t.Fatal(err)
	}
	server := d.agent.Raft()
	for _, name := range []string{"y", "z"} {
		if err := server.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := d.agent.Progress(ctx); err != nil {
			t.Errorf("without a Raft server: %v", err)
		}
		if err := server.Start(d.agent.ClusterID()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Lock(ctx, name); err != nil || !held.Valid() {
			t.Fatalf("lock %s: %v; the first one is held: %t", name, err, held.Valid())
		}
	}
	if err := errors.Join(s.Close(ctx), server.Stop(), os.Remove(filepath.Join(o.DataDir, "raft", "raft.db"))); err != nil {
		t.Fatal(err)
	}
	if err := server.Start(d.agent.ClusterID()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("start without the log: %v", err)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
