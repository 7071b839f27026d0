package processes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/released"
)

// A cluster of 0.3.0 is upgraded under load, and one agent goes back and forward again. A minimum
// time of six days is refused until the upgrade is finished, by old leaders and by new ones.
func TestUpgradeOfAnOldReleaseAddsLongMinimumTimes(t *testing.T) {
	old := released.Only(t, "0.3.0")
	t.Parallel()
	p := plan{agents: 4, expect: 3}
	c := newCluster(t, p)
	c.beginWith(old)
	c.form(p)
	w := c.witnessed(c.agents)
	r := c.roles()
	job := r.voters[0].startOldJob("a long job")
	r.leader.post("acquire", `{"key":"daily","owner":"gone","ttl":"1s","hold_at_least":"24h"}`).is(t, 200, "")
	for _, a := range slices.Concat(r.others, r.voters, []*agent{r.leader}) {
		w.change(a, false)
		a.refusesSixDays()
	}
	back := c.roles().leader
	w.change(back, true)
	c.roles().leader.refusesToFinish(back)
	w.change(back, false)
	back.refusesSixDays()

	until(t, formTime, "the upgrade is finished", back.finishUpgrade)
	back.post("acquire", sixDays).is(t, 200, "")
	back.post("release", `{"key":"weekly","owner":"job"}`).is(t, 200, "")
	back.refusesOld()
	w.change(back, false)
	w.change(c.roles().leader, false)
	for _, lock := range []string{"daily", "weekly"} {
		back.post("acquire", fmt.Sprintf(`{"key":%q,"owner":"other","ttl":"1s"}`, lock)).is(t, 409, "HELD")
	}
	job.end()
	w.leave()
}

// sixDays may wait. The agent then asks for the minimum time only after the grant.
const sixDays = `{"key":"weekly","owner":"job","ttl":"1m","wait":"5s","hold_at_least":"144h"}`

// refusesSixDays checks that the refusal says what to do, and that it leaves the lock free.
func (a *agent) refusesSixDays() {
	t := a.c.t
	t.Helper()
	until(t, formTime, "the refusal of six days at "+a.name, func() error {
		r := a.post("acquire", sixDays)
		if r.Error.Reason != "UNSUPPORTED" || !strings.Contains(r.Error.Message, "raftlock admin finish-upgrade") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	if info, err := a.get("weekly"); err != nil || info.Held {
		t.Errorf("after the refusal, the lock is %+v, %v", info, err)
	}
}
