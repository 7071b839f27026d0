package roles

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestAnyDisturbances lets anything happen to a cluster, at any moment, and shows three things:
//   - No step is a danger, whoever leads (world.step checks that).
//   - Once the disturbances end, the cluster soon is as it should be.
//   - Then it stays like that, whoever leads.
func TestAnyDisturbances(t *testing.T) {
	needs.Also(t, "search")
	needs.SeedRapid()
	pauses := []time.Duration{0, time.Second, 15 * time.Second, 2 * time.Minute, 11 * time.Minute}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		for range rapid.IntRange(0, 25).Draw(t, "disturbances") {
			w.disturb()
			for range w.draw(4) {
				w.step()
			}
			w.pass(pauses[w.draw(len(pauses))])
		}
		w.live(5 * time.Hour)
		w.checkVoters()
		for _, h := range w.hosts {
			h.slow = false
		}
		w.live(3 * time.Hour)
		w.checkVoters()
		w.checkOthers()
		members := slices.Clone(w.members)
		w.elect(true)
		w.live(time.Hour)
		if !slices.Equal(w.members, members) {
			w.failf("the next leader changes a cluster that was as it should be")
		}
	})
}

// disturb lets something happen. The majority of the voters survives it.
func (w *world) disturb() {
	h, other := w.hosts[w.draw(len(w.hosts))], w.hosts[w.draw(len(w.hosts))]
	switch w.draw(9) {
	case 0, 1:
		h.up = false
		if _, spare := w.votersWith(w.up); spare < 0 {
			h.up = true
			return
		}
		w.logf("%s dies", h.name)
	case 2:
		w.start(h)
	case 3:
		if !h.up {
			h.id = w.newID()
			w.start(h)
		}
	case 4:
		h.address, other.address = other.address, h.address
		w.logf("%s and %s exchange their addresses", h.name, other.name)
	case 5:
		h.leaving = !h.leaving
		w.logf("%s is leaving: %v", h.name, h.leaving)
	case 6:
		h.slow = !h.slow
		w.logf("%s is slow: %v", h.name, h.slow)
	case 7:
		w.voters = 1 + 2*w.draw(4)
		w.logf("%d voters are wanted", w.voters)
	case 8:
		w.elect(true)
	}
	w.elect(false)
}

func (w *world) start(h *host) {
	if !h.up {
		h.up, h.leaving, h.started, h.complete = true, false, w.now, w.now+w.seconds(30)
		w.logf("%s starts as %s", h.name, h.id)
	}
}

// live lets time pass without disturbances.
func (w *world) live(d time.Duration) {
	steps, end := 0, w.now+d
	for pause := 5 * time.Second; w.now < end; pause = min(2*pause, slow) {
		for w.step() {
			if steps, pause = steps+1, 5*time.Second; steps > 100 {
				w.failf("there is no end to the steps")
			}
		}
		w.pass(pause)
	}
}

// checkVoters fails if there could be better voters.
func (w *world) checkVoters() {
	votes := func(h *host) bool { m, _ := w.memberOf(h); return m.voter }
	useful := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !h.up || h.leaving || h.slow && !votes(h) })
	voters, spare := w.votersWith(func(h *host) bool { return slices.Contains(useful, h) })
	if len(useful) < w.voters {
		_, spare = w.votersWith(w.up)
		if could := (len(useful) - 1) / 2; spare < could {
			w.failf("%d voters may fail, and with %d agents it could be %d", spare, len(useful), could)
		}
		return
	}
	if len(voters) != w.voters || spare != w.voters/2 {
		w.failf("there are %d of %d voters, and %d may fail", len(voters), w.voters, spare)
	}
	// most is how many voters have to be in one zone. If the agents allow it, the others are a
	// majority.
	most := w.voters / 2
	for spread(useful, most) < w.voters {
		most++
	}
	if spread(voters, most) < w.voters {
		w.failf("a zone has more than %d of %d voters", most, w.voters)
	}
}

// spread returns how many of the hosts may vote if no zone may have more than most voters.
func spread(hosts []*host, most int) int {
	in, n := map[string]int{}, 0
	for _, h := range hosts {
		zone := cmp.Or(h.zone, h.name)
		if in[zone]++; in[zone] <= most {
			n++
		}
	}
	return n
}

// checkOthers fails if a standby is missing, an address is wrong, or Outlook promises a change.
func (w *world) checkOthers() {
	standbys, left := 0, 0
	for _, h := range w.hosts {
		m, isMember := w.memberOf(h)
		switch {
		case isMember && h.up && m.address != h.address:
			w.failf("%s is at %s, and not at %s", h.name, h.address, m.address)
		case isMember && !m.voter:
			standbys++
		case !isMember && h.up && !h.leaving:
			left++
		}
	}
	if standbys > standbysReady || standbys < standbysReady && left > 0 {
		w.failf("there are %d standbys, and %d other agents", standbys, left)
	}
	if lines := strings.Join(Outlook(w.situation()).Sentences(), "; "); strings.Contains(lines, "takes") || strings.Contains(lines, "becomes") {
		w.failf("nothing is going to change, but Outlook says: %s", lines)
	}
}
