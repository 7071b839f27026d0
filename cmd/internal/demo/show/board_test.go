package show

import (
	"slices"
	"testing"
)

func boardOfThree() *Board {
	return NewBoard(
		[]Agent{{Name: "n1", Condition: Up}, {Name: "n2", Condition: Up}},
		[]Worker{{Name: "Ann", Agent: "n1"}, {Name: "Ben", Agent: "n1"}, {Name: "Cho", Agent: "n2"}})
}

func TestPlacesInTheQueue(t *testing.T) {
	b := boardOfThree()
	for _, name := range []string{"Ann", "Ben", "Cho"} {
		b.Report(name, Waits, 0)
	}
	queue := func(names ...string) func() { return func() { b.Observe(Lock{}, names) } }
	for _, step := range []struct {
		name string
		do   func()
		want []int
	}{
		{"the cluster has the order", queue("Cho", "Ann", "Ben"), []int{2, 3, 1}},
		{"Cho's session has expired", queue("Ann", "Ben"), []int{1, 2, 0}},
		{"Ben has asked twice", queue("Ben", "Ann", "Ben", "Cho"), []int{2, 1, 3}},
		{"Ben has got the lock", func() { b.Report("Ben", Holds, 1) }, []int{1, 0, 2}},
		{"Ann's agent is dead", func() { b.Change(func(s *State) { s.Agent("n1").Condition = Dead }) }, []int{0, 0, 1}},
	} {
		step.do()
		var got []int
		for _, w := range b.state.Workers {
			got = append(got, w.Place)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: %v, want %v", step.name, got, step.want)
		}
	}
}

func TestHolderThatIsShown(t *testing.T) {
	b := boardOfThree()
	shows := func(when string, read, want Lock) {
		t.Helper()
		if b.Observe(read, nil); b.state.Lock != want {
			t.Errorf("%s: %+v, want %+v", when, b.state.Lock, want)
		}
	}
	shows("before the logbook has seen the token", Lock{"Ann", 1}, Lock{})
	b.Report("Ann", Holds, 1)
	shows("afterwards", Lock{"Ann", 1}, Lock{"Ann", 1})
	shows("the lock is free", Lock{}, Lock{"", 1})
	b.Change(func(s *State) { s.Worker("Ben").Condition = Paused })
	shows("a paused waiter has got it", Lock{"Ben", 2}, Lock{"Ben", 2})
	shows("its lease has run out without a quorum", Lock{"", 2}, Lock{"", 2})
	shows("a new leader waits for one more lease", Lock{"Ben", 2}, Lock{"", 2})
}

func TestSurprisesHaveReasons(t *testing.T) {
	pause := func(s *State) { s.Worker("Ann").Condition, s.Worker("Ben").Condition = Paused, Paused }
	for _, c := range []struct {
		name  string
		fault func(*State)
		read  Lock
		late  bool
		news  string
	}{
		{"an ordinary write", func(*State) {}, Lock{"Ann", 1}, false, ""},
		{"a short pause", pause, Lock{"Ann", 1}, false, ""},
		{"the next holder is paused too", pause, Lock{"Ben", 2}, true, "Ann has lost the lock and token 1, because it is paused"},
		{"there is no next holder", pause, Lock{}, true, "Ann has lost the lock and token 1, because it is paused"},
		{"the agent of both is dead", func(s *State) { s.Agent("n1").Condition = Dead }, Lock{"Ben", 2}, true,
			"Ann has lost the lock and token 1, because its agent n1 is dead"},
	} {
		b := boardOfThree()
		b.Report("Ann", Holds, 1)
		b.Observe(Lock{"Ann", 1}, nil)
		b.Change(c.fault)
		b.Observe(c.read, nil)
		b.Observe(c.read, nil)
		b.Write(Entry{Worker: "Ann", Token: 1, Highest: 1})
		var news string
		for _, n := range b.state.News {
			news += n.Text
		}
		if late := b.state.Book[0].Late; late != c.late || news != c.news {
			t.Errorf("%s: late is %t, and the news %q", c.name, late, news)
		}
	}
}

func TestJumpOfTokensIsExplainedOnce(t *testing.T) {
	const high = 3773703183663105
	for _, tokens := range [][]uint64{{1, 2, high, high + 1}, {high, high + 1}} {
		b := boardOfThree()
		for _, token := range tokens {
			b.Write(Entry{Token: token, Highest: token})
		}
		if len(b.state.News) != 1 {
			t.Errorf("%d: %+v", tokens, b.state.News)
		}
	}
}
