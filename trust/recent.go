package trust

import (
	"maps"
	"sync"
	"time"
)

// recentMax limits the size of a recent set.
const recentMax = 1000

// recent is a set of strings that expire, used to rate-limit log lines. The zero value is empty.
type recent struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// add inserts name, to expire after d. It returns false if name is already present or the set is
// full.
func (r *recent) add(name string, d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Before(r.until[name]) {
		return false
	}
	if len(r.until) >= recentMax {
		maps.DeleteFunc(r.until, func(_ string, until time.Time) bool { return !now.Before(until) })
	}
	if len(r.until) >= recentMax {
		return false
	}
	if r.until == nil {
		r.until = map[string]time.Time{}
	}
	r.until[name] = now.Add(d)
	return true
}
