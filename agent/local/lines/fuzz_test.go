package lines

import (
	"encoding/json"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// FuzzLines sends any bytes. Whatever they are, the agent answers with messages in a possible order.
func FuzzLines(f *testing.F) {
	f.Add(open + `
{"op":"lock","id":2,"name":"a","permits":2,"hold_at_least_ms":5,"metadata":{"k":"v"},"traceparent":"00"}
{"op":"lock","id":3,"name":"b","try":true,"shared":true,"priority":1}
{"op":"change","id":2,"token":2,"hold_at_least_ms":0}
{"op":"ping","now":6e3}
{"op":"unlock","id":2}
{"op":"close"}`)
	f.Add(resume(`{"id":2,"name":"a","token":2},{"id":3,"name":"b"},{"id":4}`) + `
{"op":"unlock","id":2,"token":2}
{"op":"lock","id":10,"name":"\u00fc"}
{"op":"lock","id":11,"name":7}`)
	f.Fuzz(func(t *testing.T, input string) {
		onRig(t, func(r *rig) {
			r.answer = answerAnything
			r.says(input)
			over, welcomed, bye := make(map[uint64]bool), false, false
			for _, line := range r.heard() {
				var m reply
				if line == "EOF" {
					break
				}
				if err := json.Unmarshal([]byte(line), &m); err != nil || bye || over[m.ID] || !welcomed && (m.Op == "valid" || m.Op == "held") {
					t.Fatalf("the client read %s (%v)", line, err)
				}
				over[m.ID], welcomed, bye = m.Op == "gone", welcomed || m.Op == "welcome", m.Op == "bye"
			}
			if r.memory.Load() < 0 {
				t.Fatalf("%d bytes are counted", r.memory.Load())
			}
		})
	})
}

// answerAnything plays a Host. It also speaks of ids that it was not asked about, as the real one
// does if a client uses an id twice.
func answerAnything(q *api.SessionRequest) []*api.SessionResponse {
	standing := func(id uint64) *api.Standing {
		return []*api.Standing{waiting(id), revoked(id, id), held(id, id), gone(id, api.Reason_REASON_LOST)}[id%4]
	}
	switch {
	case q.GetOpen() != nil, q.GetResume() != nil:
		return []*api.SessionResponse{attached(2 * start)}
	case q.GetReconcile() != nil:
		var all []*api.Standing
		for _, b := range q.GetReconcile().Named {
			all = append(all, standing(b.Seq))
		}
		return []*api.SessionResponse{reconciled(all...)}
	case acquireOf(q) != nil:
		return []*api.SessionResponse{updated(standing(acquireOf(q).Seq)), updated(standing(acquireOf(q).Seq + 1))}
	}
	return []*api.SessionResponse{updated(gone(q.GetCancel().GetTarget()+q.GetRelease().GetHold(), api.Reason_REASON_RELEASED))}
}
