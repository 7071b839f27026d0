package succession

import (
	"slices"
	"testing"
	"time"
)

// The leader asks once a second. At second 5, something may happen to the only other voter.
func TestDue(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		name   string
		leader Voter
		wait   time.Duration
		event  func(*Voter)
		why    Reason
		at     time.Duration
	}{
		{name: "a preferred leader stays", leader: Voter{Preferred: true}, at: never},
		{name: "slow", leader: Voter{Preferred: true, Slow: true}, why: Slow, at: 10 * time.Second},
		{name: "unreadable snapshot", leader: Voter{Unreadable: true}, why: Unreadable, at: 10 * time.Second},
		{name: "full", leader: Voter{NoRoom: true}, why: Full, at: 10 * time.Second},
		{name: "slow and full", leader: Voter{Slow: true, NoRoom: true}, why: Slow, at: 10 * time.Second},
		{name: "slow with a break", leader: Voter{Slow: true}, event: flaws["no-faster"], why: Slow, at: 16 * time.Second},
		{name: "a doubled wait keeps no slow leader", leader: Voter{Slow: true}, wait: 4 * time.Minute, why: Slow, at: 10 * time.Second},
		{name: "a preference", why: Preference, at: time.Minute},
		{name: "a doubled wait", wait: 4 * time.Minute, why: Preference, at: 4 * time.Minute},
		{name: "the preferred voter lags", event: flaws["uncounted"], why: Preference, at: 66 * time.Second},
		{name: "it is another process", event: func(v *Voter) { v.Incarnation++ }, why: Preference, at: 66 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := NewHistory("self")
			for now := time.Duration(0); now < min(c.at+5*time.Second, never); now += time.Second {
				v := ideal("a", func(v *Voter) { v.Wait = c.wait })
				if now == 5*time.Second && c.event != nil {
					c.event(&v)
				}
				why, successors := h.Due(c.leader, []Voter{v}, now)
				if due := len(successors) > 0; now <= c.at && due != (now == c.at) || due && (why == c.why) != (now == c.at) {
					t.Fatalf("after %v, the successors are %q, because %v", now, ids(successors), why)
				}
			}
		})
	}
}

func TestRetries(t *testing.T) {
	type allowed struct{ atOnce, later, inNextTerm bool }
	for i, want := range [len(rules)]allowed{
		Stop:        {true, true, true},
		Drain:       {inNextTerm: true},
		Order:       {true, true, true},
		NamedOrder:  {true, true, true},
		Preference:  {inNextTerm: true},
		Slow:        {later: true},
		Full:        {later: true},
		Unreadable:  {later: true},
		Unreachable: {later: true},
	} {
		why, h := Reason(i), NewHistory("self")
		h.Tries(why, ideal("a"), 0)
		got := allowed{atOnce: h.Allows(why, 0), later: h.Allows(why, time.Hour)}
		if why != Drain && !h.Allows(Drain, 0) {
			t.Errorf("%v: the attempt keeps a drain from its own", why)
		}
		h.Elected()
		if got.inNextTerm = h.Allows(why, 0); got != want {
			t.Errorf("%v: got %+v, want %+v", why, got, want)
		}
	}
}

func TestBackOffDoublesUntilASuccessorWorks(t *testing.T) {
	h := NewHistory("self")
	var tries []int
	for second := range 210 {
		if second == 200 {
			h.Followed()
		}
		if now := time.Duration(second) * time.Second; h.Allows(Unreachable, now) {
			h.Tries(Unreachable, Voter{}, now)
			tries = append(tries, second)
		}
	}
	if want := []int{0, 5, 15, 35, 75, 135, 195, 200, 205}; !slices.Equal(tries, want) {
		t.Errorf("it tried at the seconds %v, want %v", tries, want)
	}
}

func TestFailuresLastForATerm(t *testing.T) {
	h := NewHistory("self")
	expect := func(id string, has uint64, wantCount int, wantHangs bool) {
		t.Helper()
		if count, hangs := h.Failures(id, has); count != wantCount || hangs != wantHangs {
			t.Errorf("%s with %d entries has failed %d times, and hangs: %t", id, has, count, hangs)
		}
	}
	h.Failed("a", 5)
	h.Failed("a", 7)
	expect("a", 6, 2, true)
	expect("a", 7, 2, false)
	expect("b", 0, 0, false)
	h.Elected()
	expect("a", 0, 0, false)
}

func TestSlowLeaderListsItself(t *testing.T) {
	for why := range Reason(len(rules)) {
		h := NewHistory("self")
		h.Tries(why, ideal("a"), 0)
		soon, later := h.Waits(9 * time.Minute)["self"], h.Waits(10 * time.Minute)["self"]
		if (soon > 0) != (why == Slow) || later > 0 {
			t.Errorf("%v: its own wait is %v, and then %v", why, time.Duration(soon), time.Duration(later))
		}
	}
}

// A doubled wait is for one voter only. It is forgotten, but not before it can have passed.
func TestDoubledWaitIsForgotten(t *testing.T) {
	const doubled = 128 * time.Minute
	h := NewHistory("self")
	h.Tries(Preference, Voter{ID: "sick", Wait: doubled / 2}, 0)
	h.Elected()
	for _, c := range []struct {
		server    string
		now, want time.Duration
	}{
		{"another", 0, time.Minute},
		{"sick", doubled + 59*time.Minute, doubled},
		{"sick", doubled + time.Hour, time.Minute},
	} {
		v := Voter{Wait: time.Duration(h.Waits(c.now)[c.server])}
		if got := v.PreferredAfter(); got != c.want {
			t.Errorf("after %v, %s waits for %v, want %v", c.now, c.server, got, c.want)
		}
	}
}
