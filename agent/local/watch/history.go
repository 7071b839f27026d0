package watch

import "github.com/raftlock/raftlock/agent/link/linkpb"

// history returns a page of the changes up to p, newest first. A reader that began with the oldest
// change would lose the race against a busy cluster, which discards that change first.
//
// It skips pages that have only other locks, which saves a round trip for each. A tenant's part does not: its quota
// counts requests, so each must be cheap.
func (r *Replica) history(p Position, prefixes []string) *linkpb.LockChanges {
	page := r.pastPage(p, prefixes)
	for len(page.Changes) == 0 && page.Position != nil && !r.isPart {
		older := r.pastPage(PositionOf(page.Position), prefixes)
		if older.Missed {
			break // the reader must first learn how far back this page reaches
		}
		page = older
	}
	return page
}

func (r *Replica) pastPage(p Position, prefixes []string) *linkpb.LockChanges {
	changes, next, since, ok := r.log.UpTo(p, prefixes)
	out := &linkpb.LockChanges{Missed: !ok, Position: next, SinceUnixNanos: &since}
	for _, c := range changes {
		f := frame(c.at, c.change)
		f.UnixNanos, f.Identity = c.time, c.change.Identity
		out.Changes = append(out.Changes, f)
	}
	return out
}

// UpTo returns the changes that prefixes select among the last PageMax up to and including p, newest first.
// next is the position of the change before those, or nil if there is none, and since is the time to which
// they reach back. ok is false if the buffer begins after p.
func (l *changeLog[C]) UpTo(p Position, prefixes []string) (changes []placed[C], next *linkpb.Position, since int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.firstAfter(p)
	first := max(0, end-PageMax)
	for i := end - 1; i >= first; i-- {
		if c := l.at(i); selects(prefixes, l.lockOf(c.change)) {
			changes = append(changes, c)
		}
	}
	if since = l.since; first > 0 {
		before := l.at(first - 1)
		next, since = before.at.frame(), before.time
	}
	return changes, next, since, !p.Before(l.from)
}
