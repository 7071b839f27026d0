package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// TestFailureTellsTheStory checks that a failure is reported with the seed and the history,
// and that later failures do not repeat them.
func TestFailureTellsTheStory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told := &tape{TB: t}
		w := New(told, 42)
		a, b := w.AddHost("a"), w.AddHost("b")
		w.Logf("a note")
		w.Fail("a failure")
		port := &deafPort{until: make(chan struct{})}
		b.Serve(port)
		if _, _, err := a.Network().Dial(t.Context(), b.Addr(), &linkpb.Hello{}); err != nil {
			t.Errorf("dial: %v", err)
		}
		time.AfterFunc(2*closeGrace, func() { close(port.until) })
		w.Close()
		time.Sleep(3 * closeGrace)
		all := strings.Join(told.told(), "\n")
		for _, part := range []string{"a failure", "seed 42", "a note", "goroutines of the world do not end"} {
			if !strings.Contains(all, part) {
				t.Errorf("%q is missing in: %.400s", part, all)
			}
		}
		if n := strings.Count(all, "a note"); n > 1 {
			t.Errorf("the history is told %d times", n)
		}
	})
}

// TestHistoryIsBounded checks that the history keeps faults when it drops messages.
func TestHistoryIsBounded(t *testing.T) {
	var h history
	h.note(event{text: "the fault"})
	for range 5 * messagesMax {
		h.message(event{key: frameKey{kind: "raft/Heartbeat", from: "a", to: "b"}})
	}
	text := h.String()
	if !strings.Contains(text, "the fault") || strings.Count(text, "\n") > notesMax+messagesMax+1 {
		t.Errorf("%d lines", strings.Count(text, "\n"))
	}
}

// TestAfterClose checks that calls to a closed world fail, and that none hangs.
func TestAfterClose(t *testing.T) {
	inWorld(t, func(t *testing.T, w *World, a, b *Host) {
		b.Serve(&peerPort{})
		up, _ := dialOK(t, a, b)
		client, server := sessionPipe(a)
		net, kv := a.Network(), a.Disk.KV()
		w.Close()
		w.Close()
		if up.Send(beat(1)) == nil || client.Send(acquire(1)) == nil || server.Send(answer(1)) == nil {
			t.Error("a stream lives")
		}
		_, err := net.Ask(t.Context(), b.Addr(), question())
		wantErr(t, "ask", err, ErrDead)
		wantErr(t, "write", kv.Save("k", nil), ErrDead)
		a.Restart()
		same(t, "restart", a.Up(), false)
		client, _ = sessionPipe(a)
		if _, err := client.Recv(); err == nil {
			t.Error("a new pipe lives")
		}
	})
}
