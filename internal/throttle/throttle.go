// Package throttle keeps a problem that lasts, or that comes back often, from flooding the log. For a
// single line whose repeats need not be counted, rate.Sometimes is enough. The package starts no
// goroutines.
package throttle

import (
	"maps"
	"sync"
	"time"
)

// keysMax limits the keys that are remembered. Beyond it, all further keys count as one, so other
// hosts can neither fill the memory nor silence the log.
const keysMax = 256

// Lines allows one log line per key in each Interval. It is safe for concurrent use.
type Lines struct {
	Interval time.Duration

	mu     sync.Mutex // guards the rest
	keys   map[string]*tally
	excess tally // for the keys that do not fit
}

// tally says when a line was logged last, and how often it was suppressed since.
type tally struct {
	logged     time.Time
	suppressed int
}

// Allow reports whether the line with this key may be logged now.
func (l *Lines) Allow(key string) bool {
	_, ok := l.Count(key)
	return ok
}

// Count is like Allow, and also returns how many such lines were suppressed since the last one.
func (l *Lines) Count(key string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tallyOf(key)
	if !l.due(t) {
		t.suppressed++
		return 0, false
	}
	suppressed = t.suppressed
	*t = tally{logged: time.Now()}
	return suppressed, true
}

func (l *Lines) due(t *tally) bool { return time.Since(t.logged) >= l.Interval }

func (l *Lines) tallyOf(key string) *tally {
	if t := l.keys[key]; t != nil {
		return t
	}
	if len(l.keys) == keysMax {
		maps.DeleteFunc(l.keys, func(_ string, t *tally) bool { return l.due(t) })
	}
	if len(l.keys) == keysMax {
		return &l.excess
	}
	if l.keys == nil {
		l.keys = make(map[string]*tally)
	}
	t := new(tally)
	l.keys[key] = t
	return t
}
