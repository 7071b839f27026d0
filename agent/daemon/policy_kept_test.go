package daemon

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	withoutQuota = "rules:\n- who: anyone\n  may: [take, force-release]\n"
	twoKept      = withoutQuota + "quotas:\n- who: anyone\n  kept: 2\n"
)

// keepInSession and keepPlain leave a kept lock behind, unless want is the reason of a refusal.
func (r *ruled) keepInSession(lock, want string) {
	r.t.Helper()
	session := openSession(r.ctx, r.t, r.opt)
	defer session.Close(r.ctx)
	if _, err := session.TryLock(r.ctx, lock, raftlock.WithHoldAtLeast(time.Hour)); reasonOf(r.t, err) != want {
		r.t.Fatalf("keep %s in a session: %v, want %q", lock, err, want)
	}
}

func (r *ruled) keepPlain(lock, want string) {
	r.t.Helper()
	_, err := r.client().Take(r.ctx, &api.TakeRequest{Acquire: &api.AcquireRequest{Lock: lock, Owner: "me"}, Terms: &api.Terms{LeastNanos: uint64(time.Hour)}})
	if err == nil {
		_, err = r.client().Release(r.ctx, &api.ReleaseRequest{Lock: lock, Owner: "me"})
	}
	if reasonOf(r.t, err) != want {
		r.t.Fatalf("keep %s without a session: %v, want %q", lock, err, want)
	}
}

// changer takes a lock over JSON lines. It returns a function that gives the lock a minimum time.
func (r *ruled) changer(lock string) func(time.Duration) (reason string) {
	conn, err := net.Dial("unix", r.opt.Socket)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	var answer struct {
		Op, Reason string
		Token      uint64
	}
	in := json.NewDecoder(conn)
	ask := func(want, format string, args ...any) {
		_, _ = fmt.Fprintf(conn, format+"\n", args...)
		for answer.Op = ""; answer.Op != want; {
			if err := in.Decode(&answer); err != nil {
				r.t.Fatalf("no %s after %+v: %v", want, answer, err)
			}
		}
	}
	ask("welcome", `{"op":"hello","id":1,"key":"%032d","ttl_ms":600000,"now":0}`, 0)
	ask("held", `{"op":"lock","id":2,"name":%q}`, lock)
	token := answer.Token
	return func(minimum time.Duration) string {
		ask("changed", `{"op":"change","id":2,"token":%d,"hold_at_least_ms":%d}`, token, minimum.Milliseconds())
		return answer.Reason
	}
}

func (r *ruled) await(what string, done func() bool) {
	r.t.Helper()
	for ; !done(); time.Sleep(5 * time.Millisecond) {
		if r.ctx.Err() != nil {
			r.t.Fatal("timed out before " + what)
		}
	}
}

// Each way to a minimum time counts, is refused at the limit, and works again after a force-release.
func TestKeptQuotaOnEveryWay(t *testing.T) {
	r := underPolicy(t, twoKept)
	free := func(lock string) {
		t.Helper()
		if _, err := r.client().ForceRelease(r.ctx, &api.ForceReleaseRequest{Lock: lock}); err != nil {
			t.Fatal(err)
		}
	}
	r.keepInSession("a", "")
	r.keepPlain("b", "")
	r.keepInSession("c", "LIMIT")
	r.keepPlain("d", "LIMIT")
	free("a")
	r.keepInSession("c", "")
	free("b")
	r.keepPlain("d", "")

	change := r.changer("e")
	if reason := change(time.Hour); reason != "LIMIT" {
		t.Fatalf("a change at the limit: %s", reason)
	}
	free("c")
	r.await("the change is allowed", func() bool { return change(time.Hour) == "OK" })
	r.keepPlain("f", "LIMIT")
	change(0)
	r.keepPlain("f", "")
}

// The agent has not counted these locks, as after its restart.
func TestKeptQuotaCountsEarlierLocks(t *testing.T) {
	r := underPolicy(t, withoutQuota)
	r.keepInSession("a", "")
	r.keepPlain("b", "")
	r.change(twoKept)
	me := policy.Caller{UID: uint32(os.Geteuid())}
	r.await("both are counted", func() bool { return len(r.rules.Counts.Minimums(me, "c", 10)) == 2 })
	r.keepInSession("c", "LIMIT")
}
