package leader

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// takePermits lets the owners o0, o1 and so on each hold a permit of the lock "pool".
func (v *voter) takePermits(n int) {
	v.applyAll(n, func(i int) *command.Command {
		c := &command.Command{}
		c.SetPlainTake(&command.PlainAcquire{Lock: "pool", Owner: fmt.Sprint("o", i), TtlNanos: uint64(time.Hour), Identity: "u"},
			&command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: command.HoldersMax})
		return c
	})
}

func getPool(q *linkpb.GetLock) *linkpb.Query {
	q.Lock = "pool"
	return &linkpb.Query{Query: &linkpb.Query_Get{Get: q}}
}

func TestABriefReadHasOneHolder(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		host := v.host("h")
		host.ask(get("pool"))
		v.takePermits(5)
		all := host.ask(getPool(&linkpb.GetLock{})).Locks[0].HeldBy
		for q, want := range map[*linkpb.GetLock]int{{Token: all[3].Holder.Token}: 3, {Owner: "o2"}: 2, {Token: 1 << 50, Owner: "nobody"}: 0} {
			q.Brief = true
			if l := host.ask(getPool(q)).Locks[0]; l.Holder.Owner != all[want].Holder.Owner || len(l.HeldBy) != 0 || l.Holders != 5 {
				t.Errorf("%v: got %v", q, l)
			}
		}
	})
}

// slowLink takes a millisecond for each frame.
type slowLink struct{ *sidecar }

func (s slowLink) Send(frames []*link.Down) error {
	time.Sleep(time.Duration(len(frames)) * time.Millisecond)
	return s.sidecar.Send(frames)
}

// slowHost returns a host on a slowLink, for which an answer about the lock "pool" is large.
func (v *voter) slowHost(t *testing.T) (host *sidecar, hangUp func()) {
	v.host("first").ask(get("pool"))
	v.takePermits(largeFrom)
	host = &sidecar{t: t, hello: &linkpb.Hello{Agent: "h", Incarnation: 9, Link: 1}, up: make(chan []*link.Up, 1<<10), closed: make(chan struct{})}
	go v.leader.Serve(host.hello, slowLink{host})
	return host, func() {
		host.Close()
		time.Sleep(time.Second) // for the frame that is on its way
	}
}

func TestLargeReadsDoNotHoldUpHeartbeatsOrUpkeep(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		host, hangUp := v.slowHost(t)
		defer hangUp()
		for range 100 {
			host.postQuery(getPool(&linkpb.GetLock{}))
		}
		synctest.Wait()
		upkeep := getPool(&linkpb.GetLock{Brief: true, Owner: "o7"})
		upkeep.Upkeep = true
		id := host.postQuery(upkeep)
		host.up <- []*link.Up{{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: 1}}}}
		time.Sleep(10 * time.Millisecond)
		if got := host.frames(func(f *link.Down) bool { return f.GetBeat() != nil || f.GetQuery().GetId() == id }); len(got) != 2 {
			t.Errorf("of the heartbeat and the read for a release, %d are answered", len(got))
		}
	})
}

func TestReleasesDoNotCrowdOutTheStatus(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		host, hangUp := v.slowHost(t)
		defer hangUp()
		lookUp, status := getPool(&linkpb.GetLock{}), list("none/")
		lookUp.Upkeep, status.Upkeep = true, true
		for range readsMax + 10 {
			host.postQuery(proto.CloneOf(lookUp))
			synctest.Wait()
		}
		if a := host.ask(status); !a.Ok {
			t.Error(a.Detail)
		}
	})
}
