package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/uds"
)

const deniedLine = "the policy denied a request"

// denials returns the lines about denials that were logged since the last call.
func (c told) denials() (lines []string) {
	for len(c) > 0 {
		if line := <-c; strings.Contains(line, deniedLine) {
			lines = append(lines, line)
		}
	}
	return lines
}

// Each way to be denied leaves a line. A renewal and a list, which the policy only filters, leave none.
func TestDenialsAreLogged(t *testing.T) {
	o, log := alone(t), make(told, 10_000)
	o.Log = slog.New(slog.NewTextHandler(log, nil))
	r := underPolicyWith(t, o, "rules:\n- {who: anyone, may: take}\n")
	logged := func(request string, want ...string) {
		t.Helper()
		lines := log.denials()
		if len(lines) != min(1, len(want)) {
			t.Fatalf("%s: got the lines %q, want %d", request, lines, min(1, len(want)))
		}
		for _, words := range want {
			if !strings.Contains(lines[0], words) {
				t.Errorf("%s: got %q, want %q in it", request, lines[0], words)
			}
		}
	}
	if reason := r.acquireOnce("held", "o"); reason != "" {
		t.Fatalf("the first acquire failed with %s", reason)
	}
	r.change("rules:\n- {locks: plain, who: anyone, may: []}\n- {locks: session, who: anyone, may: []}\n- {locks: asked, who: anyone, may: []}\n")
	me := fmt.Sprintf("user=uid:%d ", os.Geteuid())

	if reason := r.acquireOnce("held", "o"); reason != "" {
		t.Errorf("the renewal failed with %s", reason)
	}
	if _, err := r.client().List(r.ctx, &api.ListRequest{}); err != nil {
		t.Error(err)
	}
	logged("a renewal and a list")

	r.post(false, "acquire", "plain", "o")
	logged("a plain acquire", "level=WARN", me, "lock=plain", "may not take plain: "+r.opt.PolicyFile+":2 refuses it")
	r.post(false, "acquire", "plain", "o")
	logged("the same again")
	r.post(true, "acquire", "plain", "o")
	logged("an acquire over TCP", "user="+httpIdentity+" ")

	session, err := raftlock.NewSession(r.ctx, raftlock.WithSocket(r.opt.Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close(r.ctx)
	if _, err := session.TryLock(r.ctx, "session"); !errors.Is(err, raftlock.ErrDenied) {
		t.Errorf("got %v, want DENIED", err)
	}
	logged("a session's acquire", me, "may not take session: "+r.opt.PolicyFile+":3")

	_, _ = r.client().AskRelease(r.ctx, &api.AskReleaseRequest{Lock: "asked"})
	logged("a request to release", me, "may not take asked")
	_, _ = r.client().Get(r.ctx, &api.GetRequest{Lock: "held"})
	logged("a read", me, "may not read held: no rule")
	_, _ = r.client().ForceRelease(r.ctx, &api.ForceReleaseRequest{Lock: "held"})
	logged("a forced release", me, "may not force-release held")
}

func TestDenialsAreThrottled(t *testing.T) {
	p, err := policy.Parse("policy.yaml", "rules:\n- {who: anyone, may: read}\n")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		denials := newDenials(slog.New(slog.NewTextHandler(&log, nil)))
		deny := func(uid uint32, lock string) {
			peer := &uds.Peer{UID: uid, PID: 4711, Command: "curl"}
			denials.record(peer, p.Decide(callerOf(peer), policy.Take, lock))
		}
		logged := func(after string, lines int, words string) {
			t.Helper()
			if got := strings.Count(log.String(), deniedLine); got != lines || !strings.Contains(log.String(), words) {
				t.Errorf("after %s: got %d lines, want %d with %q:\n%.1000s", after, got, lines, words, &log)
			}
			log.Reset()
		}
		for i := range 1000 {
			deny(7, fmt.Sprint("lock-", i))
		}
		logged("a flood of names", 1, "pid=4711 command=curl suppressed=0")
		deny(8, "other")
		logged("another user's request", 1, "user=uid:8 lock=other")
		time.Sleep(denialLineEvery)
		deny(7, "later")
		logged("a minute", 1, "suppressed=999")

		time.Sleep(denialLineEvery)
		for uid := range uint32(10_000) {
			deny(uid, "x")
		}
		logged("a flood of users", 257, "") // the throttle has 256 keys, and counts all others as one
	})
}
