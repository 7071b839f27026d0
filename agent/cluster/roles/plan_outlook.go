package roles

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// mentionAfter is how long a server is away before Outlook mentions it.
const mentionAfter = 10 * time.Second

// Outlook returns the coming changes of voters, what blocks them, and the risks that remain afterwards.
func Outlook(s Situation) (found finding.List) {
	s = s.sorted()
	for i := range s.Servers {
		if v := &s.Servers[i]; v.Away < mentionAfter {
			v.Away = 0
		}
	}
	later := s.future().with(Voter)
	newcomers := filter(s.Servers, func(v Server) bool { return v.Role != Voter && has(later, v) })
	for _, v := range s.with(Voter) {
		stays := has(later, v)
		switch {
		case stays && v.Away == 0 && !v.hasToGo():
		case stays && s.ReplaceAfter == 0 && !v.hasToGo():
			found.Add(finding.ReplaceOff.New(finding.Values{"agent": v.Name, "state": s.state(v)}))
		case !stays && len(newcomers) > 0:
			found.Add(finding.VoterReplaced.New(finding.Values{"agent": v.Name, "state": s.state(v), "successor": newcomers[0].Name, "when": s.when(v, newcomers[0])}))
			newcomers = newcomers[1:]
		case !stays && len(later) == s.Voters:
			found.Add(finding.LosesVote.New(finding.Values{"agent": v.Name, "target": s.wanted()}))
		case v.hasToGo() || s.gone(v):
			found.Add(finding.NoSuccessor.New(finding.Values{"agent": v.Name, "state": s.state(v)}))
		default:
			found.Add(finding.VoterStays.New(finding.Values{"agent": v.Name, "state": s.state(v)}))
		}
	}
	for _, v := range newcomers {
		found.Add(finding.BecomesVoter.New(finding.Values{"agent": v.Name, "when": s.when(v, v)}))
	}
	agents := count(s.Servers, func(v Server) bool { return v.Role == Voter || v.usable() })
	switch zone, voters := largestZone(later); {
	case s.Settling && agents < s.Voters && len(s.with(Voter)) == 1: // as after a restore or recovery
		found.Add(finding.OthersBecomeVoters.New(nil))
	case agents == 2 && s.Voters > 2:
		found.Add(finding.TwoHosts.New(nil))
	case agents < s.Voters:
		found.Add(finding.TooFewAgents.New(finding.Values{"agents": agents, "voters": s.Voters}))
	case voters > 1 && voters < len(later) && len(later)-voters < majority(len(later)):
		found.Add(finding.CriticalZone.New(finding.Values{"zone": zone}))
	case s.Voters > 1 || len(later) != 1 || len(found) > 0: // a change of voters must end first
	case agents == 2:
		found.Add(finding.OneVoterOfTwo.New(finding.Values{"agent": later[0].Name}))
	case agents > 2:
		found.Add(finding.OneVoter.New(finding.Values{"agent": later[0].Name}))
	}
	return found
}

// future simulates all further steps and returns the result. It assumes that the expected servers
// catch up, and that no other server comes back.
func (s Situation) future() Situation {
	s = s.sorted()
	for i := range s.Servers {
		if v := &s.Servers[i]; v.expected() {
			v.Away, v.Behind, v.Awaited = 0, 0, 0
			v.Counts = v.Role == Voter || !v.Stuck // nobody must wait for a stuck standby's promotion
		} else {
			v.Away = max(v.Away, s.ReplaceAfter, restart)
		}
	}
	for range 100 {
		step, ok := Next(s)
		if !ok {
			break
		}
		s = s.after(step)
	}
	return s
}

// after returns the situation after a step.
func (s Situation) after(step Step) Situation {
	s = s.sorted()
	for i := range s.Servers {
		v := &s.Servers[i]
		if v.ID != step.Server.ID {
			continue
		}
		switch step.Kind {
		case Add:
			v.Role, v.Configured = Standby, v.Address
		case Promote:
			v.Role = Voter
		case Remove:
			v.Role, v.Configured = None, ""
		case Move:
			v.Configured = step.Server.Address
		case HandOver:
			s.Leader = filter(s.with(Voter), Server.fit)[0].ID // any will do for a forecast
		}
	}
	return s
}

// wanted describes the target number of voters.
func (s Situation) wanted() string {
	if s.Voters == 1 {
		return "the target is 1 voter"
	}
	return fmt.Sprintf("the target is %d voters", s.Voters)
}

// because says why the server will be replaced or removed.
func (s Situation) because(v Server) string { return v.Name + " " + s.state(v) }

// state says what is wrong with a server, in words that follow its name, such as "is being drained".
// The times are "at least", because a leader does not know what happened before its election.
func (s Situation) state(v Server) string {
	switch {
	case v.Lost:
		return "is permanently lost"
	case v.Leaving:
		return "is being drained"
	case v.Forwarder:
		return "may not vote any more (--role forwarder)"
	case v.Away > 0 && v.Relayed:
		return "has had no direct path to the leader for at least " + rough(v.Away)
	case v.Away > 0:
		return "has been gone for at least " + rough(v.Away)
	case v.Role == Standby || v.Awaited >= restart:
		return "has not caught up for at least " + rough(max(v.Behind, v.Awaited))
	case len(s.with(Voter)) > s.Voters:
		return "is not needed, because " + s.wanted()
	}
	return "is in a zone with too many voters"
}

// when returns a phrase such as " in 5m" for when newcomer replaces v.
func (s Situation) when(v, newcomer Server) string {
	after := s.ReplaceAfter
	if v.Awaited > 0 {
		after = s.silenceLimit()
	}
	if left := after - v.Away; v.Away > 0 && !v.hasToGo() && left > 0 {
		if left > time.Minute {
			left += time.Minute - 1 // rounded up, because the time that v has been gone is rounded down
		}
		return " in " + rough(left)
	}
	if !newcomer.Counts {
		return " when it has caught up"
	}
	return ""
}

// rough returns d in full minutes, or in seconds if it is shorter than one.
func rough(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%ds", d/time.Second)
	}
	return fmt.Sprintf("%dm", d/time.Minute)
}
