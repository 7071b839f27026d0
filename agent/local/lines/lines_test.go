package lines

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func lockLine(id int) string { return fmt.Sprintf(`{"op":"lock","id":%d,"name":"x"}`, id) }

func TestKindsOfLocks(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		r.says(
			`{"op":"lock","id":2,"name":"a","try":true,"priority":-3,"metadata":{"k":"v"},"permits":null}`, "", "\r",
			`{"op":"lock","id":3,"name":"b","shared":true}`,
			`{"op":"lock","id":5,"name":"c","permits":2,"hold_at_least_ms":7}`,
		)
		r.asks(
			&api.Acquire{Seq: 2, Lock: "a", Try: true, Priority: -3, Metadata: map[string]string{"k": "v"}},
			&api.Take{Acquire: &api.Acquire{Seq: 3, Lock: "b", Terms: &api.Terms{Mode: api.Mode_MODE_SHARED}}},
			&api.Take{Acquire: &api.Acquire{Seq: 5, Lock: "c", Terms: &api.Terms{Mode: api.Mode_MODE_PERMIT, Permits: 2, LeastNanos: 7e6}}},
		)
		permit, asked := held(5, 8), held(3, 7)
		permit.Mode, asked.Asked, asked.By, asked.Why = api.Mode_MODE_PERMIT, true, "ann", "deploy"
		r.responds(updated(gone(2, api.Reason_REASON_HELD)), updated(waiting(3)), updated(permit), updated(asked), updated(asked), updated(revoked(5, 8)))
		r.hears(
			`{"op":"gone","id":2,"reason":"HELD"}`, `{"op":"waiting","id":3,"position":1}`, `{"op":"held","id":5,"token":8,"permit":0}`,
			`{"op":"held","id":3,"token":7}`, `{"op":"asked","id":3,"by":"ann","why":"deploy"}`, `{"op":"revoked","id":5}`,
		)
	})
}

// Each clock is as fast or slow as it may be.
func TestUntilIsNotAfterTheAgentsDeadline(t *testing.T) {
	const left = time.Hour
	until := reading{client: 5000, agent: start}.notAfter(start + left)
	if client, agent := float64(until-5000)/0.99, float64(left.Milliseconds())/1.01; client > agent {
		t.Errorf("the client relies on its locks for %v ms, and the agent gives them back after %v ms", client, agent)
	}
}

func TestResumeCarriesTheClientsDeadline(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(""))
		left := time.Duration(r.asked()[0].GetResume().GetDeadlineNanos()) - start
		if client, agent := 4/0.99, left.Seconds()/1.01; agent < client {
			t.Errorf("the client relies on its locks for %v s, and the agent gives them back after %v s", client, agent)
		}
	})
}

func TestUntilCountsFromTheReadingOfThePing(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		time.Sleep(3 * time.Second)
		r.says(`{"op":"ping","now":6000.5}`) // it was delayed by 2 s
		r.asks(&api.Beat{ClockNanos: uint64(start + 3*time.Second)})
		r.responds(renewed(start + 13*time.Second))
		r.hears(`{"op":"valid","until":15800}`)
		r.responds(renewed(start + 13100*time.Millisecond)) // too small a step
		r.says(`{"op":"ping","now":8000}`)
		r.hears(`{"op":"valid","until":17898}`)
	})
}

func TestNoValidBeforeTheListIsAnswered(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":"a","token":6},{"id":3,"name":"b","token":7},{"id":4,"name":"c"},{"id":5,"name":"d"},{"id":6,"name":"e"}`))
		r.asked()
		r.responds(attached(start+4*time.Second), renewed(start+10*time.Second), updated(held(4, 8)))
		r.asks(&api.Reconcile{Next: 10, Named: []*api.Belief{{Seq: 2, Lock: "a", Token: 6}, {Seq: 3, Lock: "b", Token: 7}, {Seq: 4, Lock: "c"}, {Seq: 5, Lock: "d"}, {Seq: 6, Lock: "e"}}})
		r.hears()
		r.responds(reconciled(revoked(2, 6), gone(3, api.Reason_REASON_LOST), waiting(4), gone(5, api.Reason_REASON_LOST), revoked(6, 9)))
		r.hears(
			`{"op":"revoked","id":2}`, `{"op":"gone","id":3,"reason":"LOST"}`, `{"op":"gone","id":5,"reason":"AGAIN"}`,
			welcome, `{"op":"valid","until":14800}`, `{"op":"held","id":4,"token":8}`,
		)
		r.asks(&api.Cancel{Target: 6}) // the client must not hear of this grant
		r.responds(updated(gone(6, api.Reason_REASON_CANCELLED)))
		r.hears(`{"op":"gone","id":6,"reason":"AGAIN"}`)
	})
}

func TestAnswerToAnEarlierListIsNotEnough(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":"a","token":6}`))
		r.responds(attached(start+4*time.Second), reconciled())
		r.hears()
		r.responds(reconciled(gone(2, api.Reason_REASON_REVOKED)))
		r.hears(`{"op":"gone","id":2,"reason":"REVOKED"}`, welcome, `{"op":"valid","until":8920}`)
	})
}

// A restarted Host takes its first deadline from hello, with a margin. That must not come back as a renewal.
func TestDeadlineOfHelloRenewsNothing(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(""))
		r.responds(attached(start+10*time.Second), reconciled())
		r.hears(welcome, `{"op":"valid","until":14604}`)
	})
}

func TestOnlyIDOneOpensAndAResumeAcknowledgesOlderIDs(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(""))
		if q := r.asked()[0]; q.GetResume().GetSeq() != 9 || q.AckMark != 8 {
			t.Errorf("the Host got %v", q)
		}
	})
}

func TestAnswersAreAcknowledgedAtOnce(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		r.says(lockLine(2), lockLine(3))
		r.responds(updated(held(3, 7)))
		if q := r.requests[len(r.requests)-1]; q.AckMark != 1 || fmt.Sprint(q.AckAbove) != "[3]" {
			t.Errorf("the Host got %v", q)
		}
	})
}

func TestUnlock(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		r.says(lockLine(2), lockLine(3))
		r.responds(updated(held(2, 7)), updated(held(3, 8)))
		r.asked()
		r.heard()
		r.says(`{"op":"unlock","id":2,"token":7}`, `{"op":"unlock","id":2,"token":7}`, `{"op":"unlock","id":3}`)
		r.asks(&api.Release{Hold: 2, Token: 7}, &api.Cancel{Target: 3})
		r.responds(updated(gone(2, api.Reason_REASON_RELEASED)), updated(gone(3, api.Reason_REASON_CANCELLED)))
		r.says(`{"op":"unlock","id":2,"token":7}`)
		r.hears(`{"op":"gone","id":2,"reason":"RELEASED"}`, `{"op":"gone","id":3,"reason":"CANCELLED"}`)
		if n := r.memory.Load(); n != int64(len(open)+1) {
			t.Errorf("%d bytes are counted for a session without locks", n)
		}
	})
}

func TestByeIsOnlyForWhatIsFinal(t *testing.T) {
	for why, want := range map[api.Reason]string{
		api.Reason_REASON_RATE_LIMITED:  `{"op":"reach","reason":"RATE_LIMITED","message":"why"}`,
		api.Reason_REASON_QUEUE_FULL:    `{"op":"reach","reason":"QUEUE_FULL","message":"why"}`,
		api.Reason_REASON_SUPERSEDED:    `{"op":"reach","reason":"SUPERSEDED","message":"why"}`,
		api.Reason_REASON_SESSION_ENDED: `{"op":"bye","reason":"SESSION_ENDED","message":"why"}`,
	} {
		onRig(t, func(r *rig) {
			r.says(resume(""))
			r.responds(&api.SessionResponse{Response: &api.SessionResponse_Attached{Attached: &api.Attached{Reason: why, Detail: "why"}}})
			r.hears(want, "EOF")
		})
	}
}

func TestADrainIsNamedAsTheCause(t *testing.T) {
	const why, cause = api.Reason_REASON_QUEUE_FULL, api.Cause_CAUSE_DRAINED
	onRig(t, func(r *rig) {
		r.says(open)
		r.responds(&api.SessionResponse{Response: &api.SessionResponse_Attached{Attached: &api.Attached{Reason: why, Cause: cause}}})
		r.hears(`{"op":"reach","reason":"QUEUE_FULL","cause":"DRAINED"}`, "EOF")
	})
	onRig(t, func(r *rig) {
		r.opened()
		r.says(`{"op":"lock","id":2,"name":"a"}`)
		r.responds(&api.SessionResponse{Response: &api.SessionResponse_Answer{Answer: &api.Answer{Seq: 2, Reason: why, Cause: cause}}})
		r.hears(`{"op":"gone","id":2,"reason":"QUEUE_FULL","cause":"DRAINED"}`)
	})
}

func TestHangUpComesAfterTheLastLines(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":"a"}`), `{"op":"unlock","id":2}`)
		r.asked()
		_, _ = io.WriteString(r.client, `{"op":"close"}`+"\n"+`{"op":"half a line`)
		_ = r.client.Close()
		synctest.Wait()
		r.asks(&api.Cancel{Target: 2}, &api.End{})
		if !errors.Is(r.ended, session.ErrHungUp) {
			t.Errorf("Recv returned %v", r.ended)
		}
	})
}

// A client that sees the agent close the connection closes it too, and keeps its locks.
func TestNoHangUpAfterTheAgentHasGivenUp(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		busy := make(chan struct{})
		r.answer = func(*api.SessionRequest) []*api.SessionResponse { <-busy; return nil }
		r.says(lockLine(2))
		r.reading <- struct{}{}
		r.responds(updated(waiting(2)))
		r.responds(updated(held(2, 7))) // the writer is stuck, so the socket stays open
		r.stream.Close()
		_ = r.client.Close()
		synctest.Wait()
		close(busy)
		<-r.reading
		synctest.Wait()
		if r.ended == nil || errors.Is(r.ended, session.ErrHungUp) {
			t.Errorf("Recv returned %v", r.ended)
		}
	})
}

func TestWrongLinesGetBye(t *testing.T) {
	hello := func(old, wrong string) string { return strings.Replace(resume(""), old, wrong, 1) }
	after := func(line string) string { return open + "\n" + lockLine(2) + "\n" + line }
	for line, want := range map[string]string{
		`{"op":"hello",}`:                         "the line is not JSON: invalid character '}' looking for beginning of object key string at byte 15",
		"{\"op\":\"\xff\"}":                       "not valid UTF-8",
		lockLine(2):                               `the first op must be \"hello\", got \"lock\"`,
		"{" + strings.Repeat(" ", lineBytesMax):   "the line is longer than 8 MiB",
		hello(`"id":9`, `"id":0`):                 "id must be from 1 to 2^53 - 1, got 0",
		hello(`"id":9`, `"id":"9"`):               "id must be a whole number from 0 to 2^53 - 1, got string",
		hello(key, "short"):                       "key must have 32 to 128 bytes, got 5",
		hello("10000", "10"):                      "ttl_ms must be from 200 to 86400000, got 10",
		hello("ttl_ms", "ttl"):                    `unknown field \"ttl\"`,
		hello(`"now":5000,`, ""):                  `\"now\" is missing`,
		hello(`"until":9000,`, ""):                `\"until\" is required`,
		hello("[]", "{}"):                         `\"locks\" must be a list`,
		resume(`{"id":9}`):                        "less than hello's id (9)",
		resume(`{"id":2,"name":"\ud800"}`):        "half of a surrogate pair",
		resume(`{"id":2},{"id":2}`):               "id 2 appears twice",
		resume(`{"id":2,"token":7}`):              "has an invalid name",
		resume(strings.Repeat("{},", 9e3) + "{}"): "must have at most 8192 entries",
		after(open):                               `after hello, op must be`,
		after(`[1]`):                              "must be an object, got array",
		after(lockLine(2)):                        "id must be greater than the previous id (2)",
		after(`{"op":"unlock","id":3}`):           "no lock request has id 3",
		after(`{"op":"unlock","id":2,"token":7}`): "token 7 is wrong for id 2",
		after(`{"op":"change","id":3}`):           "no lock request has id 3",
		after(changeLine(2, 7, "0")):              "token 7 is wrong for id 2",
		after(`{"op":"ping","now":-1}`):           `\"now\" must be from 0`,
	} {
		onRig(t, func(r *rig) {
			r.says(line)
			got := r.heard()
			if len(got) != 2 || !strings.HasPrefix(got[0], `{"op":"bye","reason":"INVALID"`) || !strings.Contains(got[0], want) || len(r.refused) != 1 {
				t.Errorf("%.200s\ngets %s, and not a bye with %s", line, got, want)
			}
		})
	}
}

// The decoder would turn it into U+FFFD, and so ask for another lock. The session goes on.
func TestHalfASurrogatePairIsRefused(t *testing.T) {
	for _, fields := range []string{`"name":"M\udcfcller"`, `"name":"x","metadata":{"cut":"\ud83d"}`} {
		onRig(t, func(r *rig) {
			r.opened()
			r.says(`{"op":"lock","id":2,` + fields + `}`)
			if got := r.heard(); len(got) != 1 || !strings.HasPrefix(got[0], `{"op":"gone"`) || !strings.Contains(got[0], "half of a surrogate pair") {
				t.Errorf("%s gets %s", fields, got)
			}
			r.says(`{"op":"lock","id":3,"name":"\ud83d\ude00"}`)
			r.asks(&api.Acquire{Seq: 3, Lock: "\U0001f600"})
		})
	}
}

func TestByteOrderMarkAndWhiteSpaceAreSkipped(t *testing.T) {
	for _, before := range []string{"\uFEFF", " \t", "\r\n", "\uFEFF\r\n "} {
		onRig(t, func(r *rig) {
			r.says(before + open + "\r")
			if got := r.asked(); len(got) != 1 || got[0].GetOpen() == nil {
				t.Errorf("after %q, the Host got %v, and the client %s", before, got, r.heard())
			}
		})
	}
}

func TestNullIsAbsent(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(strings.Replace(open, "}", `,"until":null,"locks":null}`, 1))
		r.responds(attached(2 * start))
		r.asked()
		r.says(`{"op":"lock","id":2,"name":"x","try":null,"shared":null,"permits":null,"hold_at_least_ms":null,"priority":null,"metadata":null,"traceparent":null}`)
		r.says(`{"op":"unlock","id":2,"token":null}`)
		r.asks(&api.Acquire{Seq: 2, Lock: "x"}, &api.Cancel{Target: 2})
	})
}

func TestWrongLockCostsOnlyItself(t *testing.T) {
	onRig(t, func(r *rig) {
		r.says(resume(`{"id":2,"name":""}`))
		if got := r.heard(); len(got) != 1 || !strings.HasPrefix(got[0], `{"op":"gone","id":2,"reason":"INVALID"`) {
			t.Errorf("a listed lock without a name gets %s", got)
		}
		id := 9
		for fields, want := range map[string]string{
			`"permit":2`:                     `unknown field \"permit\"`,
			`"permits":2,"shared":true`:      "permits cannot be combined with shared",
			`"hold_at_least_ms":31622400001`: "hold_at_least_ms must be from 0 to 31622400000 (366 days), got 31622400001",
			`"priority":1.5`:                 "priority must be a whole number of 32 bits, got number 1.5",
			`"metadata":{"n":1}`:             "metadata must be a string, got number",
			`"name":"` + strings.Repeat("x", requestBytesMax) + `"`: "the message must have at most 65536 bytes, got 65568",
		} {
			id++
			r.says(fmt.Sprintf(`{"op":"lock","id":%d,%s}`, id, fields))
			r.hears(fmt.Sprintf(`{"op":"gone","id":%d,"reason":"INVALID","message":"%s"}`, id, want))
		}
	})
}

func TestRequestsAreBounded(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		var all []string
		for id := range locksMax + 1 {
			all = append(all, lockLine(2+id))
		}
		r.says(all...)
		if got := r.heard(); len(got) != 1 || !strings.Contains(got[0], `"id":4098,"reason":"LIMIT"`) {
			t.Errorf("the client read %s", got)
		}
		if n := len(r.asked()); n != locksMax || r.memory.Load() < locksMax*entryBytes {
			t.Errorf("the Host got %d acquires, and %d bytes are counted", n, r.memory.Load())
		}
	})
}

func TestUnansweredTriesAreBounded(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		var all []string
		for id := range triesMax + 3 {
			all = append(all, fmt.Sprintf(`{"op":"lock","id":%d,"name":"x","try":true}`, 2+id))
		}
		r.says(all...)
		if n := len(r.asked()); n != triesMax {
			t.Errorf("the Host got %d acquires", n)
		}
		r.says(fmt.Sprintf(`{"op":"unlock","id":%d}`, 2+triesMax))
		r.responds(updated(gone(2, api.Reason_REASON_HELD)))
		r.hears(`{"op":"gone","id":514,"reason":"CANCELLED"}`, `{"op":"gone","id":2,"reason":"HELD"}`)
		r.asks(&api.Acquire{Seq: 3 + triesMax, Lock: "x", Try: true})
	})
}

func TestClientThatDoesNotReadLosesItsConnection(t *testing.T) {
	onRig(t, func(r *rig) {
		r.opened()
		r.says(lockLine(2))
		r.reading <- struct{}{}
		st := held(2, 7)
		for i := range 3 * unsentBytesMax >> 16 {
			st.Asked, st.Why = true, fmt.Sprintf("%65536d", i)
			r.responds(updated(st))
		}
		if n := r.memory.Load(); r.ended == nil || n < unsentBytesMax/2 || n > 2*unsentBytesMax {
			t.Errorf("Recv returned %v, and %d bytes are counted", r.ended, n)
		}
		<-r.reading
	})
}
