package raftlock

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Applications defer Unlock and Close with a context that never ends. If the agent is
// gone, or reaches no leader, both must return when the lease has ended.
func TestUnlockAndCloseEndWithTheLease(t *testing.T) {
	for name, lose := range map[string]func(f *fake){
		"no agent": func(f *fake) {
			f.With(func() { f.Away = true })
			f.BreakStream()
		},
		"no quorum": func(f *fake) {
			f.With(func() { f.Deaf, f.Silent = true, true })
			f.tellReach(noQuorum)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				s := f.session()
				l := mustLock(t, s, "a")
				lose(f)
				synctest.Wait()
				v := l.Deadline()
				err := l.Unlock(context.Background())
				if now := f.host.now(); now < v || now > v+time.Second {
					t.Errorf("unlock returned %v after the deadline", now-v)
				}
				var e *Error
				if !errors.Is(err, ErrLost) || !errors.Is(err, ErrExpired) || !errors.As(err, &e) || e.Applied != AppliedUnknown {
					t.Errorf("unlock: %v", err)
				}
				if errors.Is(err, ErrNoQuorum) != (name == "no quorum") {
					t.Errorf("unlock does not say why: %v", err)
				}
				if err := s.Close(context.Background()); err != nil {
					t.Errorf("close: %v", err)
				}
				if now := f.host.now(); now > v+2*time.Second {
					t.Errorf("close returned %v after the deadline", now-v)
				}
				if f.Stream != nil {
					f.Stream.Break()
				}
			})
		})
	}
}

// Close is called while a lock is held and the agent is gone. It must not return before
// the lock's holder deadline.
func TestCloseWaitsForTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		v := mustLock(t, s, "a").Deadline()
		f.With(func() { f.Away = true })
		f.BreakStream()
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
		if now := f.host.now(); now < v || now > v+time.Second {
			t.Errorf("close returned %v after the deadline", now-v)
		}
	})
}

const keptOutEnv = "RAFTLOCK_TEST_KEPT_OUT"

// A user who may not open the socket must be told so at once, even without a timeout.
func TestKeptOutOfTheSocket(t *testing.T) {
	if path := os.Getenv(keptOutEnv); path != "" {
		keptOut(t, path)
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	// Root can open the socket whatever its mode is, so the test runs itself again as
	// another user.
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "-test.run=^TestKeptOutOfTheSocket$")
	dir := t.TempDir()
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	cmd.Env, cmd.Dir = append(os.Environ(), keptOutEnv+"="+filepath.Join(dir, "agent.sock")), "/"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func keptOut(t *testing.T, path string) {
	c := newClient(t, WithSocket(path))
	defer c.Close()
	ctx := context.Background()
	for name, call := range map[string]func() error{
		"session": func() error { _, err := c.Session(ctx); return err },
		"join":    func() error { _, err := c.Join(ctx, Pass{}); return err },
		"get":     func() error { _, err := c.Get(ctx, "a"); return err },
		"acquire": func() error { _, err := c.Acquire(ctx, PlainAcquire{Lock: "a", Owner: "me"}); return err },
	} {
		err := call()
		var e *Error
		if !errors.Is(err, ErrDenied) || !errors.Is(err, fs.ErrPermission) || !errors.As(err, &e) || e.Applied != AppliedNo ||
			!strings.Contains(err.Error(), "lacks the socket's group") || strings.Contains(err.Error(), "ended") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The socket's address may be written as other tools write it.
func TestSocketPath(t *testing.T) {
	needs.Also(t, "portable")
	for address, want := range map[string]string{
		"unix:///run/raftlock.sock": "/run/raftlock.sock",
		"unix:/run/raftlock.sock":   "/run/raftlock.sock",
		"unix:agent.sock":           "agent.sock",
		"/run/raftlock.sock":        "/run/raftlock.sock",
		"a/unix:b":                  "a/unix:b",
	} {
		t.Setenv("RAFTLOCK_SOCKET", address)
		c, err := NewClient(WithSocket(address))
		if err != nil || c.cfg.socket != want || Socket() != want {
			t.Errorf("%s: %q, %q, %v; want %q", address, c.cfg.socket, Socket(), err, want)
		}
	}
}
