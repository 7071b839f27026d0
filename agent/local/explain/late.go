package explain

import (
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// cancelPatience is how long the wait span and the log line of a cancelled wait are held back for the leader's
// account, which comes with the cancel's answer. The caller's answer does not wait for it.
const cancelPatience = time.Second

// lateEnd writes them, when the answer arrives or its time is over.
type lateEnd struct {
	due   time.Duration
	known *linkpb.Account // what was known at the cancel
	once  sync.Once
	write func(*linkpb.Account)
}

func (l *lateEnd) finish(a *linkpb.Account) {
	l.once.Do(func() { l.write(a); l.write = nil })
}

func (r *Recorder) holdBack(l *lateEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.late = append(r.late, l)
}

// finishLate finishes those that are due. The caller holds mu.
func (r *Recorder) finishLate(now time.Duration) {
	for len(r.late) > 0 && r.late[0].due <= now {
		r.late[0].finish(r.late[0].known)
		r.late[0], r.late = nil, r.late[1:]
	}
}
