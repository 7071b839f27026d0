package gossip

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

func TestFailedJoinIsExplained(t *testing.T) {
	const hint = "--join takes the other agent's gossip port (7946 if you give none), not the peer port that status lists"
	const peerPort = "the last join of 10.0.0.3:7950 failed (no luck); " + hint
	for join, want := range map[string]string{
		"10.0.0.2":               "the last join of 10.0.0.2:7946 failed (no luck); " + hint,
		"10.0.0.3:7950":          peerPort,
		"10.0.0.2 10.0.0.3:7950": peerPort,
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg, log := DefaultConfig(), new(journal)
			cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", 42, "10.0.0.1", "10.0.0.1:7950"
			cfg.Join, cfg.Log = strings.Fields(join), log.logger()
			pool, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			var repaired atomic.Bool
			go newJoiner(pool, func(string) error {
				if repaired.Load() {
					return nil
				}
				return errors.New("no luck")
			}).run(t.Context())
			time.Sleep(time.Second)
			if got := finding.Sentence(pool.JoinProblem()); got != want {
				t.Errorf("--join %s: got %q, want %q", join, got, want)
			}
			if n := log.count("level=WARN", hint); n != 1 {
				t.Errorf("--join %s: %d warnings name the gossip port, want 1", join, n)
			}
			repaired.Store(true)
			time.Sleep(time.Minute)
			if got := finding.Sentence(pool.JoinProblem()); got != "" {
				t.Errorf("--join %s: got %q after a successful join", join, got)
			}
		})
	}
}

func TestAWrongKeyIsNotBlamedOnThePort(t *testing.T) {
	for _, join := range []string{"10.0.0.2", "10.0.0.2:8000", "10.0.0.3 10.0.0.4:8000 10.0.0.2"} {
		synctest.Test(t, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", 42, "10.0.0.1", "10.0.0.1:7950"
			cfg.Join, cfg.Log, cfg.ErrForeign = strings.Fields(join), new(journal).logger(), errors.New("another key")
			pool, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			go newJoiner(pool, func(address string) error {
				if strings.Contains(address, "10.0.0.2") {
					return cfg.ErrForeign
				}
				return errors.New("no luck")
			}).run(t.Context())
			time.Sleep(time.Second)
			if got := finding.Sentence(pool.JoinProblem()); !strings.HasSuffix(got, "(it answers, but the handshake fails: compare keys and certificates)") {
				t.Errorf("--join %s: got %q", join, got)
			}
		})
	}
}

func TestFailedJoinNamesWhatTheUserWrote(t *testing.T) {
	const failed = "the last join of locks.example at 10.0.0.2:7946 failed "
	foreign := errors.New("another key")
	for cause, want := range map[error]string{
		syscall.EHOSTUNREACH:   failed + "(no route to host)",
		os.ErrDeadlineExceeded: failed + "(i/o timeout); " + finding.JoinTimedOut.Cure,
		syscall.ECONNREFUSED:   failed + "(connection refused)",
		foreign:                failed + "(it answers, but the handshake fails: compare keys and certificates)",
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg, log := DefaultConfig(), new(journal)
			cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", 42, "10.0.0.1", "10.0.0.1:7950"
			cfg.Join, cfg.Log, cfg.ErrForeign = []string{"locks.example"}, log.logger(), foreign
			pool, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			pool.lookup = func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("10.0.0.2")}, nil
			}
			go newJoiner(pool, func(string) error { return cause }).run(t.Context())
			time.Sleep(time.Second)
			if got := finding.Sentence(pool.JoinProblem()); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if n := log.count("level=WARN", "locks.example"); n != 1 {
				t.Errorf("%v: %d warnings have the name, want 1", cause, n)
			}
		})
	}
}
