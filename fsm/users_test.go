package fsm

import (
	"fmt"
	"slices"
	"testing"
)

func TestUsersAndCounts(t *testing.T) {
	y := doing(t, "version 3", "open a identity=uid:1@h1", "open b",
		"take a 2 kept least=5m", "release a 2 1 seq=3",
		"plain-take alice old least=5m identity=uid:2@h2", "reclaim old ask by=carl", "plain-release alice old 2",
		"version 4",
		"plain-take alice new least=5m identity=uid:2@h2", "reclaim new ask by=carl", "plain-release alice new 3",
		"plain-acquire alice plain identity=uid:3@h3", "acquire a 4 session", "plain-acquire bob session id=r1 identity=uid:4@h4")
	v := restored(t, y.s).View()
	for lock, want := range map[string]string{"kept": "uid:1@h1", "old": "", "new": "uid:2@h2", "plain": "uid:3@h3", "session": "uid:1@h1"} {
		if l, _ := v.Get(lock); v.User(l.Holder) != want {
			t.Errorf("%s: the user is %q, want %q", lock, v.User(l.Holder), want)
		}
	}
	if wait := v.Queue("session", 1)[0]; v.User(wait.By) != "uid:4@h4" || wait.Arrival != y.s.Arrivals() || wait.Arrival == 0 {
		t.Errorf("the wait: %v of %q", wait, v.User(wait.By))
	}
	if got, want := y.s.Counts(), (Counts{Locks: 5, Waits: 1, Plain: 2, Kept: 3}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// raftlock top and the web page read only the first page of the contested locks.
func TestFirstPageFindsEveryQueue(t *testing.T) {
	y := doing(t, "open a", "open b", "acquire a 2 x", "acquire b 2 x", "acquire b 3 x", "acquire a 3 xx", "acquire a 4 y", "acquire b 4 y")
	for i := range listScan + 1 {
		y.s.locks.Set(lock{name: fmt.Sprintf("%08d", i), hold: &request{}})
	}
	for _, c := range []struct {
		filter Filter
		want   []string
		next   string
	}{
		{Filter{Contested: true}, []string{"x", "y"}, ""},
		{Filter{Contested: true, Limit: 1}, []string{"x"}, "x"},
		{Filter{Contested: true, After: "x"}, []string{"y"}, ""},
		{Filter{Contested: true, Prefix: "x"}, []string{"x"}, ""},
	} {
		if page, next := y.s.View().List(c.filter); !slices.Equal(listedNames(page), c.want) || next != c.next {
			t.Errorf("%+v: %v, next %q", c.filter, listedNames(page), next)
		}
	}
}
