package show

import (
	"fmt"
	"strconv"
)

// steps make up the guided tour. Each fault is announced before it is injected.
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
	t.line("Four programs on several hosts write into one logbook. They must not write at the same time, so each of them takes a lock first.")
	t.pause()
	last := t.written(Lock{})
	t.line("Whoever gets the lock also gets a number, the token. It is higher each time. %s has just written with token %s.", last.Worker, short(last.Token))
	t.pause()
	next := t.written(Lock{Token: last.Token})
	t.line("Now it was %s, with token %s.", next.Worker, short(next.Token))
}

func killLeader(t *teller) {
	var leader string
	t.await(func(s *State) bool { leader = s.Leader; return leader != "" })
	t.line("The agents keep the lock together. One of them leads: %s. We kill it while somebody holds the lock.", leader)
	t.pause()
	holder := t.newHolder(func(s *State, w *Worker) bool { leader = s.Leader; return leader != "" && w.Agent != leader })
	t.do(Kill, leader)
	t.line("%s is dead. %s holds the lock.", leader, holder.Worker)
	var next string
	t.await(func(s *State) bool { next = s.Leader; return next != "" && next != leader })
	t.await(func(s *State) bool { return s.wrote(holder) })
	t.say("%s leads now. %s has kept the lock and token %s, and has written as if nothing had happened.", next, holder.Worker, short(holder.Token))
	t.pause()
	t.do(Restore, leader)
	t.line("We start %s again. It catches up by itself.", leader)
	t.await(func(s *State) bool { return s.Agent(leader).Condition == Up })
}

func writeLate(t *teller) {
	t.line("Any program can be paused at any moment, for example when its host is out of memory. We pause the one that holds the lock.")
	t.pause()
	paused := t.newHolder(func(*State, *Worker) bool { return true })
	t.do(Pause, paused.Worker)
	t.line("%s is paused. It cannot renew the lock, so the lock expires after some seconds.", paused.Worker)
	t.pause()
	next := t.written(paused)
	t.line("%s has got the lock and has written, with token %s.", next.Worker, short(next.Token))
	t.say("Now %s goes on. It does not know that it was paused, and writes.", paused.Worker)
	t.pause()
	t.do(Restore, paused.Worker)
	var refused Entry
	t.await(func(s *State) bool {
		for _, e := range s.Book {
			if e.Refused && e.Token == paused.Token {
				refused = e
				return true
			}
		}
		return false
	})
	t.line("Refused. The logbook has seen token %s, and %s is lower. A lock alone cannot stop a late write. Its token can.", short(refused.Highest), short(paused.Token))
}

// short abbreviates a token of seven or more digits to its last four,
// as the page's script does.
func short(token uint64) string {
	if token < 1e6 {
		return strconv.FormatUint(token, 10)
	}
	return fmt.Sprintf("…%04d", token%1e4)
}

// newHolder waits until a worker that satisfies fits has just got the lock.
func (t *teller) newHolder(fits func(*State, *Worker) bool) (got Lock) {
	var before Lock
	t.await(func(s *State) bool { before = s.Lock; return true })
	t.await(func(s *State) bool {
		got = s.Lock
		w := s.Worker(got.Worker)
		return got.Token > before.Token && w != nil && w.Doing == Holds && w.Token == got.Token && fits(s, w)
	})
	return got
}

// written waits for an accepted logbook write with a token above l.Token.
func (t *teller) written(l Lock) (e Entry) {
	t.await(func(s *State) bool {
		if len(s.Book) == 0 || s.Book[0].Refused || s.Book[0].Token <= l.Token {
			return false
		}
		e = s.Book[0]
		return true
	})
	return e
}

// wrote reports whether the holder of a lock has written with its token.
func (s *State) wrote(l Lock) bool {
	for _, e := range s.Book {
		if !e.Refused && e.Token == l.Token {
			return true
		}
	}
	return false
}
