package session

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// leaseRig is a holderLease without a session. It records what the listener is told.
type leaseRig struct {
	holderLease
	hold *entry
	told []string
}

func (r *leaseRig) holdsLost(lost []*entry) { r.told = append(r.told, fmt.Sprint("lost ", len(lost))) }
func (r *leaseRig) deadlineExtended(time.Duration) {
	r.told = append(r.told, fmt.Sprint("until ", r.deadline))
}
func (r *leaseRig) ttlChanged() { r.told = append(r.told, fmt.Sprint("ttl ", r.ttl)) }

func newLeaseRig() *leaseRig {
	r := &leaseRig{hold: &entry{seq: 2, acquire: true}}
	r.holderLease = newHolderLease(r, map[uint64]*entry{2: r.hold})
	return r
}

// resumeAt sends a resume, and answers it with a TTL of 10 s.
func (r *leaseRig) resumeAt(now, told time.Duration) {
	r.resume(10*time.Second, told, now)
	r.attachSent(3, now)
	r.attached(10*time.Second, true, 1)
}

// Each case starts with a session that was opened at time 0 with a TTL of 10 s, and confirmed after
// heartbeat 1. So its one hold lasts until 9.8 s.
func TestHolderLease(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct {
		do   func(*leaseRig)
		told string
		hold time.Duration // the hold's deadline in the end; 0: lost
	}{
		"held just before the deadline": {func(r *leaseRig) { r.expire(9800*ms - 1) }, "", 9800 * ms},
		"lost at the deadline, once":    {func(r *leaseRig) { r.expire(9800 * ms); r.expire(20 * s) }, "lost 1", 0},

		"a heartbeat counts from its sending":    {func(r *leaseRig) { r.renew(2, 1*s, 5*s) }, "until 10.8s", 10800 * ms},
		"a late answer does not save the hold":   {func(r *leaseRig) { r.renew(2, 9*s, 10*s) }, "lost 1, until 18.8s", 0},
		"an older heartbeat shortens nothing":    {func(r *leaseRig) { r.renew(3, 2*s, 3*s); r.renew(2, 1*s, 3*s) }, "until 11.8s", 11800 * ms},
		"a heartbeat from before a confirmation": {func(r *leaseRig) { r.confirm(2); r.renew(2, 1*s, 2*s) }, "", 9800 * ms},
		"a heartbeat while suspended":            {func(r *leaseRig) { r.suspend(); r.renew(2, 1*s, 2*s) }, "", 9800 * ms},

		"a resume waits for its reconcile":       {func(r *leaseRig) { r.resumeAt(4*s, 0); r.renew(2, 5*s, 5*s) }, "", 9800 * ms},
		"a resume counts from its first sending": {func(r *leaseRig) { r.attachSent(3, 2*s); r.resumeAt(4*s, 0); r.reconciled(5 * s) }, "until 11.8s", 11800 * ms},

		"a revoked hold is not renewed": {func(r *leaseRig) { r.revoke(r.hold, 1*s); r.renew(2, 2*s, 2*s); r.revoke(r.hold, 3*s) }, "until 11.8s", 9800 * ms},
		"a revoked hold expires alone":  {func(r *leaseRig) { r.revoke(r.hold, 1*s); r.renew(2, 2*s, 2*s); r.expire(10 * s) }, "until 11.8s, lost 1", 0},

		"a smaller TTL counts at once":          {func(r *leaseRig) { r.lower(1*s, 2*s); r.expire(3 * s) }, "ttl 1s, lost 1", 0},
		"a smaller TTL shortens a revoked hold": {func(r *leaseRig) { r.revoke(r.hold, 1*s); r.lower(2*s, 2*s); r.renew(2, 3*s, 3*s) }, "ttl 2s, until 4.96s", 3960 * ms},
		"a smaller TTL shortens a resume":       {func(r *leaseRig) { r.resumeAt(1*s, 0); r.lower(2*s, 2*s); r.reconciled(3 * s) }, "ttl 2s", 3960 * ms},
		"a refused TTL is undone":               {func(r *leaseRig) { r.lower(2*s, 2*s); r.ttlRefused(1); r.renew(2, 3*s, 3*s) }, "ttl 2s, ttl 10s, until 12.8s", 12800 * ms},
		"a TTL that may be in force stays": {func(r *leaseRig) {
			r.lower(2*s, 2*s)
			r.ttlUnknown()
			r.ttlRefused(1)
			r.renew(2, 3*s, 3*s)
		}, "ttl 2s, until 4.96s", 4960 * ms},
		"an unanswered TTL outlasts other answers": {func(r *leaseRig) {
			r.lower(2*s, 2*s)
			r.entries[3] = &entry{seq: 3, cmd: &command.Command{Kind: &command.Command_SetTtl{SetTtl: &command.SetTTL{}}}}
			r.noteTTL(10*s, 1)
			r.renew(2, 3*s, 3*s)
		}, "ttl 2s, until 4.96s", 4960 * ms},
		"a larger TTL counts for later heartbeats": {func(r *leaseRig) {
			r.noteTTL(100*s, 2)
			r.renew(2, 1*s, 2*s)
			r.renew(3, 2*s, 2*s)
		}, "until 10.8s, ttl 1m40s, until 1m40s", 100 * s},
		"a smaller request discards a larger TTL": {func(r *leaseRig) { r.noteTTL(100*s, 1); r.lower(20*s, 1*s); r.renew(2, 1*s, 2*s) }, "until 10.8s", 10800 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLeaseRig()
			r.open(10 * s)
			r.attachSent(1, 0)
			r.attached(10*s, true, 1)
			r.opened(0)
			r.confirm(1)
			r.report(r.hold)
			r.told = nil
			test.do(r)
			hold := r.deadlineOf(r.hold)
			if r.hold.lost {
				hold = 0
			}
			if told := strings.Join(r.told, ", "); told != test.told || hold != test.hold {
				t.Errorf("told %q, held until %v; want %q, %v", told, hold, test.told, test.hold)
			}
		})
	}
}

// After a restart, only the application knows the deadline that it was given.
func TestHolderLeaseAfterARestart(t *testing.T) {
	r := newLeaseRig()
	r.resumeAt(time.Second, time.Minute)
	r.adopt(r.hold)
	r.revoke(r.hold, 2*time.Second)
	if v := r.deadlineToReport(r.hold); v != 0 {
		t.Errorf("a revoked hold from before the restart is reported with the deadline %v", v)
	}
	if r.expire(time.Minute - 1); r.hold.lost || r.latest() != time.Minute {
		t.Errorf("before the earlier deadline: lost %v, latest %v", r.hold.lost, r.latest())
	}
	if r.expire(time.Minute); !r.hold.lost {
		t.Error("the hold outlived the earlier deadline")
	}
}

func TestSmallerTTLAfterARestart(t *testing.T) {
	// 20 s is above the TTL that a restarted agent assumes until the cluster answers.
	for _, ttl := range []time.Duration{time.Second, 20 * time.Second} {
		r := newLeaseRig()
		r.resume(time.Minute, 58*time.Second, 0)
		r.adopt(r.hold)
		r.expire(time.Second / 2)
		r.lower(ttl, time.Second)
		if r.expire(time.Second + ttl); !r.hold.lost {
			t.Errorf("a hold lasts until %v after a TTL of %v was requested at 1s", r.deadlineOf(r.hold), ttl)
		}
	}
}

// The leader may be ending the session whose open is repeated. It then does not restart the lease.
func TestUnconfirmedOpenGivesNoDeadline(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: s.proposal().Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED,
			Result: &command.Result{Code: command.Code_CODE_OK, Attachment: 1, Incarnation: s.h.cfg.Incarnation, TtlNanos: uint64(usualTTL)}}}})
		if r := a.attached(); r.GetReason() != api.Reason_REASON_OK || time.Duration(r.DeadlineNanos) > s.now() {
			t.Errorf("told %v", r)
		}
	})
}
