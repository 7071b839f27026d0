package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// The age of a hold is exact if this leader has seen it begin, and a lower bound otherwise.
func TestAgeOfAHold(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		host := v.host("h")
		s := host.open(idOf("s"))
		want := func(lock string, exact, atLeast time.Duration) {
			t.Helper()
			near := func(got uint64, want time.Duration) bool {
				return time.Duration(got) <= want && time.Duration(got) >= want-want/50
			}
			if h := host.ask(get(lock)).Locks[0].HeldBy[0]; !near(h.HeldNanos, exact) || !near(h.HeldAtLeastNanos, atLeast) {
				t.Errorf("%s: got %v, want %v exactly and %v at least", lock, h, exact, atLeast)
			}
		}
		time.Sleep(time.Minute)
		host.ok(s.acquire("exclusive"))
		shared := s.acquire("shared")
		shared.SetTake(shared.GetAcquire(), &command.Terms{Mode: command.Mode_MODE_SHARED})
		host.ok(shared)
		time.Sleep(time.Minute)
		want("exclusive", time.Minute, 0)
		want("shared", 0, time.Minute)

		v.stop()
		v.start()
		host = v.host("h")
		time.Sleep(20 * time.Second)
		want("exclusive", 0, 20*time.Second)
	})
}

func TestTenantSeesOnlyItsPids(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		id := idOf("b")
		opening := bank.opening(id)
		opening.GetOpen().Process = &command.Process{Id: 1, Pid: 4711}
		s := &session{id: id, attachment: bank.ok(opening).Attachment, seq: 1}
		bank.ok(s.acquire("both/x"))
		id = idOf("w")
		opening = bank.opening(id)
		opening.GetOpen().Process = &command.Process{Id: 1, Pid: 4711}
		wait := (&session{id: id, attachment: bank.ok(opening).Attachment, seq: 1}).acquire("both/x")
		wait.GetAcquire().Metadata = []*command.Pair{{Key: "command", Value: "pay"}}
		bank.ok(wait)
		for reader, want := range map[*sidecar]int32{bank: 4711, host: 4711, shop: 0} {
			for _, q := range []*linkpb.Query{get("both/x"), list("both/")} {
				lock := reader.ask(q).Locks[0]
				if got := lock.HeldBy[0].Pid; got != want || lock.Pid != want {
					t.Errorf("%s sees the pids %d and %d, want %d", reader.hello.Agent, got, lock.Pid, want)
				}
				if w := lock.Queue[0]; w.Pid != want || (w.Command == "pay") != (want != 0) {
					t.Errorf("%s sees the waiter %v", reader.hello.Agent, w)
				}
			}
			asked := reader.post(reader.open(idOf(fmt.Sprintf("%p", reader))).acquire("both/x"))
			answer := reader.await(func(f *link.Down) bool { return f.GetProposed().GetId() == asked }).GetProposed()
			if answer.HeldBy == nil || answer.HolderPid != want {
				t.Errorf("%s is answered %v, want the pid %d", reader.hello.Agent, answer, want)
			}
		}
	})
}
