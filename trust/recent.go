package trust

import (
	"maps"
	"sync"
	"time"
)

// recentMax limits how many names a recent remembers.
const recentMax = 1000

// recent remembers names for a while. The zero value is empty.
type recent struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// add remembers a name for d. It returns false if it remembers the name already, or has no
// room.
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
