// Package raftlocktest gives a test a real agent of its own, and makes that agent fail on command
// (docs/testing.md). It runs "raftlock-sidecar --test", which it finds in RAFTLOCK_SIDECAR or on the
// PATH.
//
// Errors fail the test with t.Fatal. The methods are safe from any goroutine, but one that fails
// ends only the goroutine that called it.
package raftlocktest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// Agent is an agent that is a cluster by itself.
type Agent struct {
	// Socket and AdminSocket are the paths of its sockets.
	Socket      string `json:"socket"`
	AdminSocket string `json:"admin_socket"`

	t        testing.TB
	mu       sync.Mutex // one command at a time
	commands *json.Encoder
	answers  *json.Decoder
}

// Start starts an agent, and returns when it can grant a lock. The agent ends with the test, or with
// the test's process. flags are further flags of the agent, such as --policy-file.
func Start(t testing.TB, flags ...string) *Agent {
	t.Helper()
	var log bytes.Buffer
	cmd := exec.Command(cmp.Or(os.Getenv("RAFTLOCK_SIDECAR"), "raftlock-sidecar"), append([]string{"--test"}, flags...)...)
	cmd.Stderr = &log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatalf("raftlocktest: %v; put raftlock-sidecar on the PATH, or its path into RAFTLOCK_SIDECAR", err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("raftlocktest: %s: %v\n%s", cmd, err, &log)
		} else if log.Len() > 0 {
			t.Logf("raftlocktest: the agent's log:\n%s", &log)
		}
	})
	a := &Agent{t: t, commands: json.NewEncoder(in), answers: json.NewDecoder(out)}
	if err := a.answers.Decode(a); err != nil {
		t.Fatalf("raftlocktest: the agent did not start; it must be of version 0.4.0 or later: %v", err)
	}
	return a
}

// Client returns a new client of the agent. It is closed when the test ends.
func (a *Agent) Client(opts ...raftlock.Option) *raftlock.Client {
	a.t.Helper()
	client, err := raftlock.NewClient(append([]raftlock.Option{raftlock.WithSocket(a.Socket)}, opts...)...)
	a.check(err)
	a.t.Cleanup(func() {
		_ = a.send(command{Do: "reconnect"}) // or Close would wait for the cluster
		_ = client.Close()
	})
	return client
}

// Hold takes a free lock with a new client. Use it as a rival, or as the *Lock that a fake of your own
// interface returns.
func (a *Agent) Hold(name string, opts ...raftlock.LockOption) *raftlock.Lock {
	a.t.Helper()
	lock, err := a.Client(raftlock.WithLogger(slog.New(slog.DiscardHandler))).TryLock(a.t.Context(), name, opts...)
	a.check(err)
	return lock
}

// Lose takes a lock from all its holders, and returns when this handle knows. A handle that is lost
// already stays so.
func (a *Agent) Lose(lock *raftlock.Lock) {
	a.t.Helper()
	if _, err := lock.Token(); !errors.Is(err, raftlock.ErrLost) {
		a.check(err)
		a.LoseName(lock.Name())
	}
	<-lock.Context().Done()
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
	var answer struct{ Error string }
	if err := a.commands.Encode(c); err != nil || a.answers.Decode(&answer) != nil {
		return errors.New("the agent has ended")
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}

func (a *Agent) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatalf("raftlocktest: %v", err)
	}
}
