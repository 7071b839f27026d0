package sim

import (
	"fmt"
	"maps"
	"strings"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// watchCheck checks what watchers are told: each change once, in the order of the log, or that
// they have missed some. From what it is told, a watcher knows who holds which lock. That must
// be what the log says for the same position.
type watchCheck struct {
	history  []happened
	watchers map[any]*watched
}

// happened is one change of a hold, in the log's order.
type happened struct {
	index uint64
	lockmodel.Change
}

// picture says how many hold each lock, by token. Those who share a lock have one token.
type picture map[heldAs]int

type heldAs struct {
	lock  string
	token uint64
}

// watched is what one watcher knows, and what the log says for the entries before next.
type watched struct {
	prefix string
	knows  picture
	truth  picture
	next   int // the first change of the history that is not in truth
	last   *api.Position
	// complete is true once the watcher has received the initial state.
	complete bool
}

func (c *watchCheck) name() string { return "watch" }

func (c *watchCheck) see(_ time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		for _, x := range o.changes {
			if x.Became != lockmodel.Kept {
				c.history = append(c.history, happened{o.index, x})
			}
		}
	case heardChanges:
		w := c.watchers[o.watcher]
		if w == nil {
			w = &watched{prefix: o.prefix, truth: picture{}}
			c.watchers[o.watcher] = w
		}
		if o.began {
			w.forget()
			return ""
		}
		return c.heard(w, o.response)
	}
	return ""
}

func (w *watched) forget() { w.knows, w.complete, w.last = picture{}, false, nil }

func (c *watchCheck) heard(w *watched, r *api.WatchResponse) string {
	if r.Missed {
		w.forget()
	}
	for _, x := range r.Changes {
		if p := x.Position; p != nil {
			if w.last != nil && !before(w.last, p) {
				return fmt.Sprintf("a watcher is told of change %v after %v", p, w.last)
			}
			if wrong := c.compare(w, p.Index); w.complete && wrong != "" {
				return wrong
			}
			w.last = p
		}
		if !w.knows.change(x) {
			return fmt.Sprintf("a watcher is told that %s is %v with token %d at %v; it knows %v", x.Lock, x.What, x.Holder.GetToken(), x.Position, w.knows)
		}
	}
	if r.Position != nil {
		w.complete, w.last = true, r.Position
	}
	return ""
}

func before(p, q *api.Position) bool {
	return p.Index < q.Index || p.Index == q.Index && p.Number < q.Number
}

// compare compares what a watcher knows with the log before an index.
func (c *watchCheck) compare(w *watched, index uint64) string {
	for ; w.next < len(c.history) && c.history[w.next].index < index; w.next++ {
		x := c.history[w.next]
		if !strings.HasPrefix(x.Lock, w.prefix) {
			continue
		}
		if x.Became == lockmodel.Held {
			w.truth.add(heldAs{x.Lock, x.Token}, 1)
		} else {
			w.truth.add(heldAs{x.Lock, x.Token}, -1)
		}
	}
	if w.last != nil && w.last.Index >= index || maps.Equal(w.knows, w.truth) {
		return "" // the watcher may have heard only some changes of this entry
	}
	return fmt.Sprintf("a watcher thinks before index %d that these are held: %v; the log says %v", index, w.knows, w.truth)
}

func (p picture) add(x heldAs, n int) {
	if p[x] += n; p[x] == 0 {
		delete(p, x)
	}
}

// change applies a change that was told. It returns false if the change does not fit.
func (p picture) change(x *api.Change) bool {
	as := heldAs{x.Lock, x.Holder.GetToken()}
	switch x.What {
	case api.Change_WHAT_TAKEN:
		p.add(as, 1)
	case api.Change_WHAT_FREED:
		if p[as] == 0 {
			return false
		}
		p.add(as, -1)
	case api.Change_WHAT_CONVERTED: // only the one holder of a lock can convert its hold
		maps.DeleteFunc(p, func(old heldAs, _ int) bool { return old.lock == x.Lock })
		p.add(as, 1)
	default: // the lock stays held
		if x.What == api.Change_WHAT_KEPT && x.Position == nil {
			p[as] = 1 // it was listed as kept, or became so before the list was complete
		}
		return p[as] > 0
	}
	return true
}

// unheard says what a watcher does not know yet, or "" if all know everything.
func (k *Checks) unheard() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, w := range k.watches.watchers {
		now := *w // the watcher may still hear of older changes
		now.truth, now.last = maps.Clone(w.truth), nil
		if wrong := k.watches.compare(&now, forever); !w.complete || wrong != "" {
			return fmt.Sprintf("a watcher was told of all that is held: %v; %s", w.complete, wrong)
		}
	}
	return ""
}
