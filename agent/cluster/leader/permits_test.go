package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

const permitsWarning = "callers disagree on the number of permits"

func permitTerms(permits uint32) *command.Terms {
	return &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: permits}
}

// plainPermit returns a request without a session, which does not wait.
func (s *sidecar) plainPermit(lock, owner string, permits uint32) *command.Command {
	c := s.plain(lock)
	c.GetPlainAcquire().Owner = owner
	c.SetPlainTake(c.GetPlainAcquire(), permitTerms(permits))
	return c
}

// takePermit asks for a permit in a new session of the process with this id.
func (s *sidecar) takePermit(lock string, pid int32, permits uint32) (*session, *command.Standing) {
	id := idOf(fmt.Sprint(pid))
	opening := s.opening(id)
	opening.GetOpen().Process = &command.Process{Id: 1, Pid: pid}
	in := &session{id: id, attachment: s.ok(opening).Attachment, seq: 1}
	c := in.acquire(lock)
	c.SetTake(c.GetAcquire(), permitTerms(permits))
	return in, s.ok(c).Standings[0]
}

func TestOtherPermitsAreGrantedWithAWarning(t *testing.T) {
	withWarnings(t, permitsWarning, func(t *testing.T, v *voter, log *warnings) {
		host := v.host("h")
		host.takePermit("x", 11, 1)
		if _, got := host.takePermit("x", 12, 8); got.State != command.Standing_STATE_HELD {
			t.Errorf("got %v, want a permit", got)
		}
		log.want(t, "lock=x permits=8 user=uid:1@h pid=12 holder_permits=1 holder_user=uid:1@h holder_pid=11")

		time.Sleep(59 * time.Second)
		host.ok(host.plainPermit("y", "a", 2))
		host.ok(host.plainPermit("y", "b", 3))
		log.want(t)
		time.Sleep(time.Second)
		host.want(command.Code_CODE_HELD, host.plainPermit("y", "c", 1))
		log.want(t, "lock=y permits=1 user=uid:1@h owner=c holder_permits=2 holder_user=uid:1@h holder_owner=a")

		time.Sleep(time.Minute)
		if _, got := host.takePermit("x", 13, 2); got.State != command.Standing_STATE_WAITING {
			t.Errorf("got %v, want a wait", got)
		}
		log.want(t, "lock=x permits=2 user=uid:1@h pid=13 holder_permits=1 holder_user=uid:1@h holder_pid=11")
	})
}

func TestLowestPermitIsComparedWithAnotherHolder(t *testing.T) {
	withWarnings(t, permitsWarning, func(t *testing.T, v *voter, log *warnings) {
		host := v.host("h")
		first, hold := host.takePermit("x", 11, 3)
		host.takePermit("x", 12, 3)
		host.ok(first.release(hold))
		host.takePermit("x", 13, 8)
		log.want(t, "lock=x permits=8 user=uid:1@h pid=13 holder_permits=3 holder_user=uid:1@h holder_pid=12")
	})
}

func TestNoWarningWithoutOtherPermits(t *testing.T) {
	withWarnings(t, permitsWarning, func(t *testing.T, v *voter, log *warnings) {
		host := v.host("h")
		for pid := range int32(3) {
			host.takePermit("same", 11+pid, 2)
		}
		host.want(command.Code_CODE_HELD, host.plain("same"))
		host.ok(host.plain("exclusive"))
		host.takePermit("exclusive", 21, 2)
		first, hold := host.takePermit("in turn", 31, 2)
		host.ok(first.release(hold))
		host.takePermit("in turn", 32, 3)
		log.want(t)
	})
}

func TestTenantSeesOnlyItsPermits(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		bank.takePermit("both/x", 11, 3)
		shop.takePermit("both/x", 12, 8)
		bank.takePermit("both/y", 13, 5)
		// The numbers of the holder that both/x shows, of its two holders, and of the only holder of both/y.
		for reader, want := range map[*sidecar][4]uint32{host: {3, 3, 8, 5}, bank: {3, 3, 0, 5}, shop: {0, 0, 8, 0}} {
			stale := list("both/")
			stale.Stale = true
			for _, locks := range [][]*linkpb.LockInfo{
				reader.ask(list("both/")).Locks,
				reader.ask(stale).Locks,
				append(reader.ask(get("both/x")).Locks, reader.ask(get("both/y")).Locks...),
			} {
				x, y := locks[0], locks[1]
				if got := [4]uint32{x.Permits, x.HeldBy[0].Permits, x.HeldBy[1].Permits, y.HeldBy[0].Permits}; got != want {
					t.Errorf("%s sees the permits %v, want %v", reader.name(), got, want)
				}
			}
		}
	})
}
