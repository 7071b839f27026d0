package demo

import (
	"time"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
)

// stuckTime is how long a start or an election may take. On an idle host they need a few seconds.
const stuckTime = 15 * time.Second

// busyHost notices that the host is too busy for the cluster. The agents' own advice is about networks
// and firewalls, which a demo does not have.
type busyHost struct {
	since time.Time // when the cluster got stuck; zero if it is not
	line  string    // what to tell the user; empty until the cluster has been stuck for stuckTime
}

// update reports whether b.line has just been set.
func (b *busyHost) update(now time.Time, agents []show.Agent, leader string, ready bool) bool {
	switch {
	case !stuck(agents, leader, ready):
		*b = busyHost{}
	case b.since.IsZero():
		b.since = now
	case b.line == "" && now.Sub(b.since) >= stuckTime:
		b.line = "This host seems too busy for the demo: the agents run, but do not answer in time. Give it more CPU time"
		if len(agents) > 3 { // three agents work on a quarter of one core
			b.line += ", or start a new demo with --voters 3 --forwarders 0"
		}
		b.line += "."
		return true
	}
	return false
}

// stuck reports whether the cluster does not work, although no fault explains that.
func stuck(agents []show.Agent, leader string, ready bool) bool {
	var broken, majority int // majority is positive if most voters run
	for _, a := range agents {
		switch {
		case a.Broken() && a.Votes:
			majority--
		case a.Votes:
			majority++
		}
		if a.Broken() {
			broken++
		}
	}
	return leader == "" && majority > 0 || !ready && broken == 0
}
