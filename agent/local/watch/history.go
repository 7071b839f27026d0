package watch

import "github.com/raftlock/raftlock/link/linkpb"

// history returns a page of the changes up to p, newest first. A reader that began with the oldest
// change would lose the race against a busy cluster, which discards that change first.
func (r *Replica) history(p Position, prefixes []string) *linkpb.LockChanges {
	changes, since, ok := r.log.UpTo(p, prefixes, PageMax+1)
	out := &linkpb.LockChanges{Missed: !ok}
	if len(changes) > PageMax {
		next := changes[PageMax]
		changes, since, out.Position = changes[:PageMax], next.time, next.at.frame()
	}
	out.SinceUnixNanos = &since
	for _, c := range changes {
		f := frame(c.at, c.change)
		f.UnixNanos, f.Identity = c.time, c.change.Identity
		out.Changes = append(out.Changes, f)
	}
	return out
}

// UpTo returns at most limit changes that prefixes select, up to and including p, newest first. since is the
// time after which the buffer has every change. ok is false if the buffer begins after p.
func (l *changeLog[C]) UpTo(p Position, prefixes []string, limit int) (changes []placed[C], since int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := l.firstAfter(p) - 1; i >= 0 && len(changes) < limit; i-- {
		if c := l.at(i); selects(prefixes, l.lockOf(c.change)) {
			changes = append(changes, c)
		}
	}
	return changes, l.since, !p.Before(l.from)
}
