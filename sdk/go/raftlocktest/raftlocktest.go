// Package raftlocktest gives a test a real agent of its own, and makes that agent fail on command
// (docs/testing.md). It runs "raftlock-sidecar --test", which it finds in RAFTLOCK_SIDECAR or on the
// PATH.
//
// Errors fail the test with t.Fatal. The methods are safe from any goroutine, but one that fails
// ends only the goroutine that called it. No method waits for the agent longer than a minute.
package raftlocktest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// patience limits each wait for the agent. Only tests of this package change it.
var patience = time.Minute

// Agent is an agent that is a cluster by itself.
type Agent struct {
	// Socket and AdminSocket are the paths of its sockets.
	Socket      string `json:"socket"`
	AdminSocket string `json:"admin_socket"`

	t        testing.TB
	mu       sync.Mutex // one command at a time
	commands *json.Encoder
	answers  *json.Decoder
	process  *os.Process
	stdout   io.Closer
}

// Start starts an agent, and returns when it can grant a lock. The agent ends with the test, or with
// the test's process. flags are further flags of the agent, such as --policy-file.
func Start(t testing.TB, flags ...string) *Agent {
	t.Helper()
	var log bytes.Buffer
	cmd := exec.Command(cmp.Or(os.Getenv("RAFTLOCK_SIDECAR"), "raftlock-sidecar"), append([]string{"--test"}, flags...)...)
	cmd.Stderr, cmd.WaitDelay = &log, patience
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatalf("raftlocktest: %v; put raftlock-sidecar on the PATH, or its path into RAFTLOCK_SIDECAR", err)
	}
	a := &Agent{t: t, commands: json.NewEncoder(in), answers: json.NewDecoder(out), process: cmd.Process, stdout: out}
	commandLine := cmd.String() // now, because the caller may reuse the memory of the flags
	t.Cleanup(func() {
		_ = in.Close()
		if err := a.inTime(cmd.Wait); err != nil {
			t.Errorf("raftlocktest: %s: %v\n%s", commandLine, err, &log)
		} else if log.Len() > 0 {
			t.Logf("raftlocktest: the agent's log:\n%s", &log)
		}
	})
	if err := a.inTime(func() error { return a.answers.Decode(a) }); err != nil {
		t.Fatalf("raftlocktest: the agent did not start: %v", err)
	}
	return a
}

// Client returns a new client of the agent. It is closed when the test ends, without waiting for work or handles.
func (a *Agent) Client(opts ...raftlock.Option) *raftlock.Client {
	a.t.Helper()
	client, err := raftlock.NewClient(append([]raftlock.Option{raftlock.WithSocket(a.Socket)}, opts...)...)
	a.check(err)
	a.t.Cleanup(func() {
		_ = a.send(command{Do: "reconnect"}) // or Close would wait for the cluster
		_ = managed.CloseNow(client)
	})
	return client
}

// Hold takes a free lock with a new client. Use it as a rival, or as the *Lock that a fake of your own
// interface returns.
func (a *Agent) Hold(name string, opts ...raftlock.LockOption) *raftlock.Lock {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), patience)
	defer cancel()
	lock, err := a.Client(raftlock.WithLogger(slog.New(slog.DiscardHandler))).TryLock(ctx, name, opts...)
	a.check(err)
	return lock
}

// Lose takes a lock from all its holders, and returns when this handle knows. A handle that is lost
// already stays so.
func (a *Agent) Lose(lock *raftlock.Lock) {
	a.t.Helper()
	if lock == nil {
		a.check(errors.New("the lock given to Lose is nil"))
	}
	if _, err := lock.Token(); !errors.Is(err, raftlock.ErrLost) {
		a.check(err)
		a.LoseName(lock.Name())
	}
	select {
	case <-lock.Context().Done():
	case <-time.After(patience):
		a.check(fmt.Errorf("%v is not lost after %v; is it a lock of another agent?", lock, patience))
	}
}

// LoseName is Lose for a handle that the test cannot reach. The holders know a moment later.
func (a *Agent) LoseName(name string) { a.t.Helper(); a.check(a.send(command{"lose", name})) }

// Expire ends all sessions, as a pause longer than their TTL does. The clients know a moment later.
func (a *Agent) Expire() { a.t.Helper(); a.check(a.send(command{Do: "expire"})) }

// Disconnect makes the cluster unreachable. New calls wait, and fail with ErrNoQuorum when their context
// ends. Locks stay valid until their leases end.
func (a *Agent) Disconnect() { a.t.Helper(); a.check(a.send(command{Do: "disconnect"})) }

// Reconnect undoes Disconnect.
func (a *Agent) Reconnect() { a.t.Helper(); a.check(a.send(command{Do: "reconnect"})) }

// Reset reconnects, and frees all locks, even those with a minimum time.
func (a *Agent) Reset() { a.t.Helper(); a.check(a.send(command{Do: "reset"})) }

type command struct {
	Do   string `json:"do"`
	Lock string `json:"lock,omitempty"`
}

func (a *Agent) send(c command) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inTime(func() error {
		var answer struct{ Error string }
		if err := a.commands.Encode(c); err != nil || a.answers.Decode(&answer) != nil {
			return errors.New("the agent has ended")
		}
		if answer.Error != "" {
			return errors.New(answer.Error)
		}
		return nil
	})
}

// inTime calls wait, and ends it by killing the agent if it takes too long.
func (a *Agent) inTime(wait func() error) error {
	limit := time.AfterFunc(patience, a.kill)
	err := wait()
	if !limit.Stop() {
		return fmt.Errorf("the agent did not answer within %v, and was killed", patience)
	}
	return err
}

func (a *Agent) kill() {
	_ = a.process.Kill()
	_ = a.stdout.Close() // a wrapper script's child may keep the other end open
}

func (a *Agent) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatalf("raftlocktest: %v", err)
	}
}
