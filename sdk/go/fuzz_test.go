package raftlock

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// calm is a test that ignores the complaints of its fake agent.
type calm struct{ testing.TB }

func (calm) Errorf(string, ...any) {}

// FuzzAnswers checks two rules for any answers of an agent. A lock is never held longer
// than the agent has reported. And a lock that was lost is never held again.
func FuzzAnswers(f *testing.F) {
	later := uint64(time.Hour)
	for _, story := range [][]*raftlockv1.SessionResponse{
		{{Response: &raftlockv1.SessionResponse_Lease{Lease: &raftlockv1.Lease{DeadlineNanos: later}}},
			{Response: &raftlockv1.SessionResponse_Ended{Ended: &raftlockv1.Ended{Reason: raftlockv1.Reason_REASON_EXPIRED}}},
			{Response: &raftlockv1.SessionResponse_Lease{Lease: &raftlockv1.Lease{DeadlineNanos: later}}}},
		{{Response: &raftlockv1.SessionResponse_Update{Update: &raftlockv1.Update{Standing: &raftlockv1.Standing{
			Seq: 2, State: raftlockv1.Standing_STATE_GONE, Lock: "a", Reason: raftlockv1.Reason_REASON_EXPIRED}}}},
			{Response: &raftlockv1.SessionResponse_Update{Update: &raftlockv1.Update{Standing: &raftlockv1.Standing{
				Seq: 2, State: raftlockv1.Standing_STATE_HELD, Lock: "a", Token: 9, DeadlineNanos: later}}}}},
		{{Response: &raftlockv1.SessionResponse_Answer{Answer: &raftlockv1.Answer{Seq: 2, Standing: &raftlockv1.Standing{
			Seq: 2, State: raftlockv1.Standing_STATE_HELD, Token: 9, Revoked: true}}}},
			{Response: &raftlockv1.SessionResponse_Reach{Reach: &raftlockv1.Reach{Reason: raftlockv1.Reason_REASON_NO_LEADER}}}},
		{{Response: &raftlockv1.SessionResponse_Attached{Attached: &raftlockv1.Attached{Seq: 1, DeadlineNanos: later, TtlNanos: 1}}},
			{Response: &raftlockv1.SessionResponse_Reconciled{Reconciled: &raftlockv1.Reconciled{Unseen: []uint64{2}}}}},
	} {
		var all []byte
		for _, r := range story {
			b, err := proto.Marshal(r)
			if err != nil {
				f.Fatal(err)
			}
			all = append(binary.BigEndian.AppendUint16(all, uint16(len(b))), b...)
		}
		f.Add(all, uint8(0))
		f.Add(all, uint8(200))
	}
	f.Fuzz(func(t *testing.T, said []byte, tenths uint8) {
		synctest.Test(t, func(t *testing.T) {
			agent := newFake(calm{t})
			s := agent.session()
			l := mustLock(t, s, "a")
			agent.With(func() { agent.Silent, agent.Deaf = true, true })
			token, err := l.Token()
			if err != nil {
				t.Fatal(err)
			}
			told, lost := l.Deadline(), false
			for range 32 {
				if len(said) < 2 {
					break
				}
				n := min(int(binary.BigEndian.Uint16(said)), len(said)-2)
				r := &raftlockv1.SessionResponse{}
				valid := proto.Unmarshal(said[2:2+n], r) == nil
				said = said[2+n:]
				if !valid {
					continue
				}
				for _, nanos := range deadlines(r) {
					told = max(told, toDuration(nanos))
				}
				_ = s.receive(r)
				time.Sleep(time.Duration(tenths) * 100 * time.Millisecond)
				now, err := l.Token()
				switch {
				case err == nil && (lost || now != token || agent.host.now() >= told):
					t.Fatalf("held with token %d at %v: the token was %d, lost before: %v, told %v", now, agent.host.now(), token, lost, told)
				case err != nil:
					lost = true
				}
			}
			s.stop()
			s.goroutines.Wait()
		})
	})
}

// deadlines returns every deadline in a response.
func deadlines(r *raftlockv1.SessionResponse) []uint64 {
	all := []uint64{r.GetLease().GetDeadlineNanos(), r.GetAttached().GetDeadlineNanos()}
	for _, st := range allStandings(r) {
		all = append(all, st.GetDeadlineNanos())
	}
	return all
}

// FuzzFromStatus checks that every refusal of an agent becomes an error with a reason and
// an effect.
func FuzzFromStatus(f *testing.F) {
	for _, reason := range []string{"HELD", "OF_THE_FUTURE", ""} {
		refusal := status.Convert(refusalOf(f, codes.Aborted, reason, "no")).Proto()
		data, err := proto.Marshal(refusal)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
		refusal.Details[0].Value = []byte{0xff}
		if data, err = proto.Marshal(refusal); err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		said := &statuspb.Status{}
		if proto.Unmarshal(data, said) != nil || said.Code == 0 {
			return
		}
		err := FromStatus(status.FromProto(said).Err())
		var e *Error
		if !errors.As(err, &e) || e.Applied != AppliedNo && e.Applied != AppliedUnknown || err.Error() == "" {
			t.Errorf("%v is told as %v", said, err)
		}
	})
}

// FuzzLockInfo checks that the JSON of a lock is either refused, or still means the same
// after it was read and written again.
func FuzzLockInfo(f *testing.F) {
	for _, l := range []LockInfo{{}, {Name: "a", TTL: time.Minute, Metadata: map[string]string{"job": "7"}}} {
		text, err := json.Marshal(l)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte(`{"ttl":"-1h"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var l, again LockInfo
		if json.Unmarshal(text, &l) != nil || l.TTL.Abs() > 24*time.Hour { // longer TTLs are rounded; no session has one
			return
		}
		written, err := json.Marshal(l)
		if err != nil {
			t.Fatal(err)
		}
		if l.Metadata == nil {
			l.Metadata = map[string]string{}
		}
		if err := json.Unmarshal(written, &again); err != nil || !reflect.DeepEqual(again, l) {
			t.Errorf("%+v is read again as %+v (%v)", l, again, err)
		}
	})
}
