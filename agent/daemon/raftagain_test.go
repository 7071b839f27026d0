package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/replica"
	"github.com/raftlock/raftlock/agent/daemon/datadir"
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
	// restart stops the server, calls meanwhile, and returns the error of the start. If a heartbeat
	// is answered during the stop, the agent can start a new server first. That one is stopped too.
	restart := func(meanwhile func() error) error {
		for {
			old := server.Node()
			if err := errors.Join(server.Stop(), meanwhile(), ctx.Err()); err != nil {
				t.Fatalf("without a Raft server: %v", err)
			}
			err := server.Start(d.agent.ClusterID())
			if now := server.Node(); !errors.Is(err, replica.ErrRunning) || now == nil || now == old {
				return err
			}
		}
	}
	for _, name := range []string{"y", "z"} {
		if err := restart(func() error { return d.agent.Progress(ctx) }); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Lock(ctx, name); err != nil || !held.Valid() {
			t.Fatalf("lock %s: %v; the first one is held: %t", name, err, held.Valid())
		}
	}
	if err := s.Close(ctx); err != nil {
		t.Fatal(err)
	}
	err = restart(func() error { return os.RemoveAll(filepath.Join(o.DataDir, "raft", "raft.db")) })
	if !errors.Is(err, datadir.ErrIncomplete) {
		t.Errorf("start without the log: %v", err)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
