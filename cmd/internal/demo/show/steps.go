package show

import (
	"fmt"
	"slices"
)

// steps make up the guided tour. Each fault is announced before it is injected. A line that says how
// things are has a claim for each thing that it says.
var steps = []struct {
	title string
	tell  func(*teller)
}{
	{"Taking turns", takeTurns},
	{"The leader dies", killLeader},
	{"A write comes too late", writeLate},
}

func titles() (all []string) {
	for _, s := range steps {
		all = append(all, s.title)
	}
	return all
}

func takeTurns(t *teller) {
	t.say("Four programs write into one logbook. They must not write at the same time, so each of them takes a lock first.")
	first := t.keep(after(Lock{}))
	t.say(fmt.Sprintf("Whoever gets the lock also gets a number, the token, and writes with it. %s holds the lock, with token %d.", first.Worker, first.Token),
		holds(first))
	t.release()
	next := t.keep(after(first))
	t.say(fmt.Sprintf("Now %s holds it, with token %d. The token is higher each time.", next.Worker, next.Token), holds(next))
}

func killLeader(t *teller) {
	var leader string
	var voters int
	t.await(func(s *State) bool { leader, voters = s.Leader, s.voters(); return leader != "" })
	if voters == 1 {
		t.say("This cluster has one voter, so no other can take over from it. To see that, start the demo without --voters.")
		return
	}
	t.say(fmt.Sprintf("The agents keep the lock together. One of them leads: %s. We kill it while somebody holds the lock.", leader), leads(leader))
	before := t.lock()
	holder := t.keep(func(s *State, l Lock) bool {
		leader = s.Leader
		return l.Token > before.Token && leader != "" && s.Worker(l.Worker).Agent != leader
	})
	t.do(Kill, leader)
	t.say(fmt.Sprintf("%s is dead. %s holds the lock, with token %d.", leader, holder.Worker, holder.Token), is(leader, Dead), holds(holder))
	var next string
	t.await(func(s *State) bool { next = s.Leader; return next != "" && next != leader })
	t.say(fmt.Sprintf("%s leads now. %s has kept the lock and token %d, and has written as if nothing had happened.", next, holder.Worker, holder.Token),
		leads(next), holds(holder), wrote(holder))
	t.release()
	t.do(Restore, leader)
	t.say(fmt.Sprintf("%s runs again. It catches up by itself.", leader), is(leader, Up))
}

func writeLate(t *teller) {
	t.say("Any program can be paused at any moment, for example when its host is out of memory. We pause the next one that gets the lock.")
	paused := t.keep(after(t.lock()))
	t.do(Pause, paused.Worker)
	t.release()
	isPaused := func(s *State) bool { return s.Worker(paused.Worker).Condition == Paused && !wrote(paused)(s) }
	t.say(fmt.Sprintf("%s is paused before its write. It cannot renew the lock, so the lock expires after some seconds.", paused.Worker), isPaused)
	next := t.keep(after(paused))
	t.say(fmt.Sprintf("%s has got the lock, with token %d.", next.Worker, next.Token), holds(next))
	t.say(fmt.Sprintf("%s does not know that. We let it go on, and it will write with its old token, %d.", paused.Worker, paused.Token), isPaused)
	t.do(Restore, paused.Worker)
	t.say(fmt.Sprintf("Refused. The logbook has seen token %d, and %d is lower. A lock alone cannot stop a late write. Its token can.", next.Token, paused.Token),
		refused(paused))
}

// lock returns the lock as it is now.
func (t *teller) lock() (l Lock) {
	t.story.board.look(func(s *State) { l = s.Lock })
	return l
}

// after fits every holder that got the lock later than l.
func after(l Lock) func(*State, Lock) bool {
	return func(_ *State, next Lock) bool { return next.Token > l.Token }
}

// holds claims that the page shows the brass disc at l's worker.
func holds(l Lock) claim {
	return func(s *State) bool {
		w := s.Worker(l.Worker)
		return s.Lock == l && w != nil && w.Doing == Holds && w.Token == l.Token &&
			!slices.ContainsFunc(s.Workers, func(other Worker) bool { return other.Token > l.Token })
	}
}

func leads(agent string) claim {
	return func(s *State) bool { return s.Leader == agent }
}

func is(agent string, c Condition) claim {
	return func(s *State) bool { return s.Agent(agent).Condition == c }
}

func wrote(l Lock) claim {
	return func(s *State) bool {
		return slices.ContainsFunc(s.Book, func(e Entry) bool { return e.Token == l.Token && !e.Refused })
	}
}

func refused(l Lock) claim {
	return func(s *State) bool {
		return slices.ContainsFunc(s.Book, func(e Entry) bool { return e.Token == l.Token && e.Refused })
	}
}

func (s *State) voters() (n int) {
	for _, a := range s.Agents {
		if a.Votes {
			n++
		}
	}
	return n
}
