package lines

import (
	"fmt"
	"strings"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func changeLine(id, token uint64, ms string) string {
	return fmt.Sprintf(`{"op":"change","id":%d,"token":%d,"hold_at_least_ms":%s}`, id, token, ms)
}

func answeredChange(q *api.SetMinimum, why api.Reason, detail string) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Converted{Converted: &api.Converted{Hold: q.Hold, Number: q.Number, Reason: why, Detail: detail}}}
}

// holding opens the session, and takes a lock with id 2 and token 7.
func (r *rig) holding() {
	r.opened()
	r.says(lockLine(2))
	r.responds(updated(held(2, 7)))
	r.asked()
	r.heard()
}

// changes sends a change of that lock, and returns what the Host gets.
func (r *rig) changes(least time.Duration) *api.SetMinimum {
	r.t.Helper()
	r.says(changeLine(2, 7, fmt.Sprint(least.Milliseconds())))
	got := r.asked()
	if len(got) != 1 {
		r.t.Fatalf("the Host got %v", got)
	}
	q := got[0].GetSetMinimum()
	if q.GetHold() != 2 || q.Token != 7 || q.LeastNanos != uint64(least) {
		r.t.Fatalf("the Host got %v", got)
	}
	return q
}

func TestChange(t *testing.T) {
	onRig(t, func(r *rig) {
		r.holding()
		r.responds(answeredChange(r.changes(366*24*time.Hour), api.Reason_REASON_UNSUPPORTED, "why"))
		r.responds(answeredChange(r.changes(0), api.Reason_REASON_OK, ""))
		r.hears(`{"op":"changed","id":2,"reason":"UNSUPPORTED","message":"why"}`, `{"op":"changed","id":2,"reason":"OK"}`)

		// "gone" is the last message, and also the answer to a change that crosses it.
		last := r.changes(time.Second)
		r.responds(updated(gone(2, api.Reason_REASON_LOST)), answeredChange(last, api.Reason_REASON_NOT_HELD, ""))
		r.says(changeLine(2, 7, "5"))
		r.hears(`{"op":"gone","id":2,"reason":"LOST"}`)
		r.asks()
	})
}

func TestWrongChangeCostsOnlyItself(t *testing.T) {
	onRig(t, func(r *rig) {
		r.holding()
		for ms, want := range map[string]string{
			"null":           "is missing",
			"-1":             "must be a whole number",
			"18446744073710": "must be from 0 to 31622400000", // in nanoseconds, it would overflow
			`1,"ttl_ms":1`:   "unknown field",
		} {
			r.says(changeLine(2, 7, ms))
			if got := r.heard(); len(got) != 1 || !strings.HasPrefix(got[0], `{"op":"changed","id":2,"reason":"INVALID"`) || !strings.Contains(got[0], want) {
				t.Errorf("%s gets %s, want INVALID with %q", ms, got, want)
			}
		}
		r.changes(time.Second)
	})
}

func TestOneChangeAtATime(t *testing.T) {
	onRig(t, func(r *rig) {
		r.holding()
		r.changes(time.Second)
		r.says(changeLine(2, 7, "0"))
		r.hears(`{"op":"bye","reason":"INVALID","message":"change: the last change of id 2 has no answer yet: wait for \"changed\""}`, "EOF")
	})
}

func TestChangeIgnoresOlderAnswers(t *testing.T) {
	var older *api.SetMinimum
	onRig(t, func(r *rig) {
		r.holding()
		older = r.changes(time.Second)
	})
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":"x","token":7}`))
		r.responds(attached(2*start), reconciled(held(2, 7)))
		r.asked()
		r.heard()
		repeated := r.changes(time.Second)
		r.responds(answeredChange(older, api.Reason_REASON_OK, ""))
		r.hears()
		r.responds(answeredChange(repeated, api.Reason_REASON_OK, ""))
		r.hears(`{"op":"changed","id":2,"reason":"OK"}`)
	})
}

func TestCloseCancelsUnusedMinimumTimes(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		r.says(`{"op":"lock","id":2,"name":"used","hold_at_least_ms":5}`, `{"op":"lock","id":3,"name":"unused","hold_at_least_ms":5}`, lockLine(4))
		r.responds(updated(held(2, 7)))
		r.asked()
		r.says(`{"op":"close"}`)
		r.asks(&api.Cancel{Target: 3}, &api.End{})
	})
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":"used","token":7},{"id":3,"name":"unused"}`))
		r.asked()
		r.says(`{"op":"close"}`)
		r.asks(&api.Cancel{Target: 3}, &api.End{})
	})
}
