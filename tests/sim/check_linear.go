package sim

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
	"github.com/raftlock/raftlock/tests/sim/linear"
)

// linearCheck checks that locks are linearizable. There must be one order of all changes
// and reads of a lock in which each read sees the changes before it, and in which an
// operation that had ended before another one began also comes before it. When the run is
// over, Porcupine looks for such an order, lock by lock.
//
// Grants and ends of holds are taken from the log. So those that nobody asked for are
// there too, such as an expiry or a forced release. Each takes effect after the first
// replica has applied it, and before anybody is told of it or of a later change. If
// nobody is ever told, it may take effect at any later time.
//
// Locks that several have held at once are left out: they have too many possible orders.
type linearCheck struct {
	locks map[string]*lockStory
	reads []floor
}

// lockStory is the history of one lock: its changes and its reads.
type lockStory struct {
	steps linear.History
	// several: the lock was shared, had permits or was kept for nobody.
	several bool
	open    []int // the steps that may still take effect later, in the log's order
}

// floor is the highest log index from which any read had been answered by a certain time.
// A read that begins later must not be answered from an older state, whichever lock it is
// for.
type floor struct {
	at    time.Duration
	index uint64
}

const forever = math.MaxInt64

var kinds = map[lockmodel.Status]linear.Kind{lockmodel.Held: linear.Grant, lockmodel.Over: linear.End}

func newLinearCheck() *linearCheck {
	return &linearCheck{locks: map[string]*lockStory{}}
}

func (c *linearCheck) name() string { return "linear" }

func (c *linearCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		for _, x := range o.changes {
			l := c.lock(x.Lock)
			l.several = l.several || x.Mode != command.Mode_MODE_EXCLUSIVE || x.Became == lockmodel.Kept
			if !l.several {
				l.open = append(l.open, len(l.steps))
				l.steps.Add(at, forever, kinds[x.Became], x.Token)
			}
		}
	case told:
		_, lock, token := o.grant() // a lock that is converted has several holders at some time
		c.lock(lock).told(at, linear.Step{Kind: linear.Grant, Token: token})
	case released:
		c.lock(o.lock).told(at, linear.Step{Kind: linear.End, Token: o.token})
	case read:
		c.lock(o.lock).steps.Add(o.began, at, linear.Read, o.token)
		return c.later(o, at)
	case ended:
		if !o.failed { // if the run has failed already, the search for an order could take forever
			return c.judge()
		}
	}
	return ""
}

func (c *linearCheck) lock(name string) *lockStory {
	if c.locks[name] == nil {
		c.locks[name] = &lockStory{}
	}
	return c.locks[name]
}

// told ends an operation, because somebody was told of it. All operations that come
// before it in the log end too: they must have taken effect by now.
func (l *lockStory) told(at time.Duration, step linear.Step) {
	n := slices.IndexFunc(l.open, func(i int) bool { return l.steps[i].Input == step })
	for _, i := range l.open[:n+1] {
		l.steps[i].Return = int64(at)
	}
	l.open = l.open[n+1:]
}

func (c *linearCheck) later(o read, at time.Duration) string {
	n := sort.Search(len(c.reads), func(i int) bool { return c.reads[i].at >= o.began })
	if n > 0 && o.index < c.reads[n-1].index {
		return fmt.Sprintf("a read of %s that began at %v was answered from index %d, one before it from %d", o.lock, o.began, o.index, c.reads[n-1].index)
	}
	if last := len(c.reads); last == 0 || o.index > c.reads[last-1].index {
		c.reads = append(c.reads, floor{at, o.index})
	}
	return ""
}

// judge looks for a valid order for each lock.
func (c *linearCheck) judge() string {
	for _, lock := range slices.Sorted(maps.Keys(c.locks)) {
		if c.locks[lock].several {
			continue
		}
		if result, stuck := c.locks[lock].steps.Check(0); result != porcupine.Ok {
			return fmt.Sprintf("%s: no order explains %v, from %v to %v", lock, stuck.Input, time.Duration(stuck.Call), time.Duration(stuck.Return))
		}
	}
	return ""
}
