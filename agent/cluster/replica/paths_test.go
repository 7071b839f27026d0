package replica

import (
	"context"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

// inTerms is a network in which each address answers as the server of that name, in its own term.
type inTerms struct {
	link.Network
	terms map[string]uint64
}

func (n inTerms) Ask(_ context.Context, at string, _ *linkpb.Question) (*linkpb.Answer, error) {
	return &linkpb.Answer{ServerId: at, Answer: &linkpb.Answer_Term{Term: &linkpb.TermAnswer{
		Member: true, Term: n.terms[at], Unreachable: []string{"leader"},
	}}}, nil
}

type noGossip struct{}

func (noGossip) Address(string) (string, bool) { return "", false }

// A voter is in a later term, which this leader does not know yet. Its answer is no reason for a transfer,
// because that would depose the new leader.
func TestAnswersOfALaterTermDoNotCount(t *testing.T) {
	s := New(Config{Network: inTerms{terms: map[string]uint64{"a": 7, "b": 8}}, Gossip: noGossip{}, Consensus: consensus.DefaultConfig()})
	answers := s.askToConnect(t.Context(), 7, []consensus.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}})
	if len(answers) != 1 || answers["a"] == nil {
		t.Errorf("counted %v", answers)
	}
}

// dialing is a network in which a function makes the connections.
type dialing struct {
	link.Network
	connect func(context.Context) error
}

func (n dialing) Connect(ctx context.Context, _ string) error { return n.connect(ctx) }

func seemsBlocked(t *testing.T, connect func(context.Context) error) bool {
	s := New(Config{Network: dialing{connect: connect}, Gossip: noGossip{}, Consensus: consensus.DefaultConfig()})
	return len(s.unreachable(t.Context(), []consensus.Server{{ID: "a", Address: "a"}})) > 0
}

func TestOnlyTheNetworkBlocksAPath(t *testing.T) {
	for _, c := range []struct {
		cause   error
		times   int // how many attempts fail
		blocked bool
	}{
		{syscall.ECONNREFUSED, 1, true},
		{syscall.EPERM, 1, true},
		{syscall.EHOSTUNREACH, 1, true},
		{os.ErrDeadlineExceeded, 1000, true},
		{os.ErrDeadlineExceeded, 1, false},
		{syscall.EMFILE, 1000, false},
		{syscall.EADDRNOTAVAIL, 1000, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			got := seemsBlocked(t, func(context.Context) error {
				if attempts++; attempts > c.times {
					return nil
				}
				return &net.OpError{Op: "dial", Err: c.cause}
			})
			if got != c.blocked {
				t.Errorf("%v, %d times: the path seems blocked: %t", c.cause, c.times, got)
			}
		})
	}
}

// The process is stopped during an attempt to connect, for twice the timeout. Virtual time cannot
// show that, so a copy of this test stops itself.
func TestPausedProcessBlamesNoFirewall(t *testing.T) {
	const isCopy = "REPLICA_TEST_STOPS_ITSELF"
	if os.Getenv(isCopy) != "" {
		if seemsBlocked(t, func(ctx context.Context) error {
			if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
				return err
			}
			sleep.For(ctx, 20*time.Millisecond) // the timers that are overdue fire meanwhile
			return ctx.Err()
		}) {
			t.Error("the path seems blocked")
		}
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), isCopy+"=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil {
		t.Fatal(err)
	}
	time.Sleep(consensus.DefaultConfig().ElectionTimeout)
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the paused process took the path for blocked: %v", err)
	}
}
