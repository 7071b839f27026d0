package leader

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

const ownerWarning = "one owner has asked for a lock through two agents"

// plainWait returns a request of the owner "o" that waits for a lock.
func (s *sidecar) plainWait(lock, requestID string) *command.Command {
	c := s.plain(lock)
	c.GetPlainAcquire().RequestId = requestID
	return c
}

func TestOneOwnerOnTwoHostsGetsAWarning(t *testing.T) {
	withWarnings(t, ownerWarning, func(t *testing.T, v *voter, log *warnings) {
		a, b := v.host("a"), v.host("b")
		first, second := a.ok(a.plain("x")), b.ok(b.plain("x"))
		if got, want := second.Standings[0].Token, first.Standings[0].Token; got != want {
			t.Errorf("the second host got the token %d, want %d", got, want)
		}
		log.want(t, "lock=x owner=o user=uid:1@b first_user=uid:1@a")

		b.ok(b.open(idOf("holder")).acquire("busy"))
		b.ok(b.plainWait("busy", "1"))
		a.ok(a.plainWait("busy", "2"))
		log.want(t, "lock=busy owner=o user=uid:1@a first_user=uid:1@b")

		time.Sleep(59 * time.Second)
		b.ok(b.plain("x"))
		log.want(t)
		time.Sleep(time.Second)
		b.ok(b.plain("x"))
		log.want(t, "lock=x owner=o user=uid:1@b first_user=uid:1@a")
	})
}

func TestOneOwnerInTwoPodsGetsAWarning(t *testing.T) {
	withWarnings(t, ownerWarning, func(t *testing.T, v *voter, log *warnings) {
		a, b := v.connect(tenant("shop"), "a"), v.connect(tenant("shop"), "b")
		a.ok(a.plain("shop/x"))
		b.ok(b.plain("shop/x"))
		log.want(t, "lock=shop/x owner=o user=uid:1@shop/b first_user=uid:1@shop/a")
	})
}

func TestNoWarningWithoutASharedOwner(t *testing.T) {
	withWarnings(t, ownerWarning, func(t *testing.T, v *voter, log *warnings) {
		a, b := v.host("a"), v.host("b")
		token := a.ok(a.plain("x")).Standings[0].Token
		a.ok(a.plain("x"))
		underSudo := a.plain("x")
		underSudo.GetPlainAcquire().Identity = "uid:0@a"
		a.ok(underSudo)

		b.ok(&command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{Owner: "o", Lock: "x", Token: token, TtlNanos: uint64(time.Hour)}}})
		b.ok(&command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: token}}})
		b.ok(b.plain("x"))

		a.ok(a.open(idOf("holder")).acquire("busy"))
		a.ok(a.plainWait("busy", "1"))
		b.want(command.Code_CODE_HELD, b.plain("busy"))
		log.want(t)
	})
}
