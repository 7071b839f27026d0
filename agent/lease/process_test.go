package lease

import (
	"testing"
	"time"
)

func TestProcess(t *testing.T) {
	const ttl, agent = 10 * time.Second, 1
	a, plain := name(1), name(2)
	for _, c := range []struct {
		name string
		do   func(*Table)
		now  time.Duration
		want Process
	}{
		{"renewed", func(*Table) {}, 2 * time.Second, ProcessRunning},
		{"excepted", func(t *Table) { t.Beat(agent, 2*time.Second, []ID{a}) }, 2 * time.Second, ProcessSilent},
		{"excepted, and renewed again", func(t *Table) {
			t.Beat(agent, 2*time.Second, []ID{a})
			t.Beat(agent, 3*time.Second, nil)
		}, 3 * time.Second, ProcessRunning},
		{"the link has ended", func(t *Table) { t.Unlink(agent) }, 2 * time.Second, ProcessUnreachable},
		{"no beats come", func(*Table) {}, 8 * time.Second, ProcessUnreachable},
		{"a new leader has not heard of it yet", func(t *Table) {
			*t = *New()
			t.Open(a, 1, agent, ttl, time.Second)
		}, 2 * time.Second, ProcessRunning},
		{"ending", func(t *Table) { t.BeginEnd(a) }, 2 * time.Second, ProcessUnreachable},
		{"unknown", func(t *Table) { t.Remove(a) }, 2 * time.Second, ProcessUnknown},
	} {
		table := New()
		table.Open(a, 1, agent, ttl, 0)
		table.Open(plain, 0, 0, ttl, 0)
		table.Confirm(a, 1, agent)
		table.Beat(agent, time.Second, nil)
		c.do(table)
		if got := table.Process(a, c.now); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
		if got := table.Process(plain, c.now); got != ProcessUnknown {
			t.Errorf("%s: a plain session: %d", c.name, got)
		}
	}
}
