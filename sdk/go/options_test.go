package raftlock

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestSocketIsLookedFor(t *testing.T) {
	needs.Also(t, "portable")
	t.Setenv("RAFTLOCK_SOCKET", "/named")
	if got := Socket(); got != "/named" {
		t.Errorf("named by the variable: %s", got)
	}
	dir := t.TempDir()
	host, pod := filepath.Join(dir, "host"), filepath.Join(dir, "pod")
	for _, c := range []struct {
		name, make, want string
	}{
		{"neither is there", "", host},
		{"the pod's", pod, pod},
		{"both", host, host},
	} {
		if c.make != "" {
			if err := os.WriteFile(c.make, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := firstExisting(host, pod); got != c.want {
			t.Errorf("%s: %s, not %s", c.name, got, c.want)
		}
	}
}

func TestAgentThatStartsLaterIsFound(t *testing.T) {
	host, pod := fakeagent.Socket(t), fakeagent.Socket(t)
	c := newClient(t, func(c *config) { c.searchIn([]string{host, pod}) })
	defer c.Close()
	request := PlainAcquire{Lock: "a", Owner: "me"}
	early, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := c.Acquire(early, request); err == nil {
		t.Fatal("a lock was granted without an agent")
	}
	fakeagent.Serve(t, pod, &clerk{answers: []error{nil}})
	if _, err := c.Acquire(soon(t), request); err != nil {
		t.Errorf("a request without a session: %v", err)
	}
	stream, err := c.cfg.dial(soon(t))
	if err != nil {
		t.Fatalf("a session's stream: %v", err)
	}
	_ = stream.Close()
}

func TestClientDoesNotMoveToAnotherAgent(t *testing.T) {
	host, pod := fakeagent.Socket(t), fakeagent.Socket(t)
	var named, beside config
	named.searchIn([]string{host, pod})
	WithSocket(host)(&named)
	stop := fakeagent.Serve(t, host, &clerk{})
	fakeagent.Serve(t, pod, &clerk{})
	beside.searchIn([]string{host, pod})
	stop()
	_ = os.Remove(host) // unless the listener has
	if named.socketNow() != host || beside.socketNow() != host {
		t.Errorf("with a named socket: %s; beside a second agent: %s; want %s", named.socketNow(), beside.socketNow(), host)
	}
}
