package leader

import (
	"fmt"
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

func permitTerms(permits uint32) *command.Terms {
	return &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: permits}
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
