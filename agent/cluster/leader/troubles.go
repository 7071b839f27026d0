package leader

import (
	"cmp"
	"time"

	"github.com/raftlock/raftlock/link/linkpb"
)

// HeartbeatTimeout is how long an agent may go without a heartbeat before the leader considers
// it unreachable. Agents send one about every second, or more often.
const HeartbeatTimeout = 5 * time.Second

// MarkTroubles sets Unlinked on servers without a working link, Stalled on servers that report a hung
// disk, and their Vitals.
func (l *Leader) MarkTroubles(servers []*linkpb.RaftServer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock()
	stalled := make(map[string]bool) // has every server with a working link
	vitals := make(map[string]*linkpb.Vitals)
	for d := range l.hosts {
		if id := d.hello.Server.GetId(); now-d.heardAt < HeartbeatTimeout {
			stalled[id] = stalled[id] || d.heard.GetStalled()
			vitals[id] = cmp.Or(d.heard.GetVitals(), vitals[id])
		}
	}
	_, anonymous := stalled[""] // agents of 0.1.0 do not report their server id
	for _, m := range servers {
		hangs, linked := stalled[m.ServerId]
		m.Stalled, m.Unlinked, m.Vitals = hangs, !linked && !anonymous, vitals[m.ServerId]
	}
}
