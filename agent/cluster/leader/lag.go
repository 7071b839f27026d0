package leader

import (
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Lag is measured in time, because a number of entries says little: a thousand are a moment's work in
// a busy cluster, and a day's in a quiet one.
//
//   - A replica lags if it has not applied an entry that this leader applied lagMax ago.
//   - It has caught up when it is within lagMax/2, so that one near the limit does not flap.
//   - A new leader does not know how old its log is, and gives the replicas lagMax to apply it. One
//     that was catching up before the election gets no such time.
//
// The indexes are those of the state machine. Raft's own applied index includes entries that are only
// queued.

const (
	// lagMax is well above the lag of a healthy replica: a round trip, a disk write, and the half
	// second in which an idle leader announces a commit.
	lagMax = 3 * time.Second
	// sampleEvery is the shortest time between two samples. It bounds their number.
	sampleEvery = 100 * time.Millisecond
)

// progress remembers how far this leader had applied the log during the last lagMax. Heartbeats add
// the samples, and the leader's own agent sends one about every second.
type progress struct {
	began   time.Duration
	samples []appliedAt // the oldest first; never empty
}

type appliedAt struct {
	at    time.Duration
	index uint64
}

func newProgress(now time.Duration, applied uint64) progress {
	return progress{began: now, samples: []appliedAt{{now, applied}}}
}

func (p *progress) add(now time.Duration, applied uint64) {
	if now-p.samples[len(p.samples)-1].at < sampleEvery {
		return
	}
	p.samples = append(p.samples, appliedAt{now, applied})
	for now-p.samples[1].at >= lagMax {
		p.samples = p.samples[1:]
	}
}

// isNew reports whether the leadership is so young that the replicas may not have noticed it.
func (p *progress) isNew(now time.Duration) bool { return now-p.began < lagMax }

// due returns the index that a replica must have reached by now, or else it lags.
func (p *progress) due(now time.Duration) uint64 {
	if p.isNew(now) {
		return 0
	}
	return p.indexAt(now - lagMax)
}

// lags judges the heartbeat that has just arrived.
func (p *progress) lags(b *linkpb.Beat, now time.Duration) bool {
	if b.CatchingUp {
		return b.Applied < p.indexAt(now-lagMax/2)
	}
	return b.Applied < p.due(now)
}

// indexAt returns the index of the last sample up to a time, or of the first if there is none.
func (p *progress) indexAt(t time.Duration) uint64 {
	index := p.samples[0].index
	for _, s := range p.samples {
		if s.at <= t {
			index = s.index
		}
	}
	return index
}

// measureLag sets d.behind from the heartbeat that has just arrived. The caller holds the leader's
// mutex.
func (d *downlink) measureLag() {
	if d.hello.Server == nil {
		return
	}
	l := d.leader
	applied := l.changes.Index()
	l.progress.add(d.heardAt, applied)
	d.behind = 0
	if l.progress.lags(d.heard, d.heardAt) {
		d.behind = applied - d.heard.Applied
	}
}

// Due returns the log index that a member must have reached by now, or else it lags.
func (l *Leader) Due() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.progress.due(l.clock())
}
