package watch

import (
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// These limits bound what the prefixes of one request cost the leader.
const (
	prefixesMax    = 32
	prefixBytesMax = 256
)

// selects reports whether a lock has one of the prefixes. No prefixes select every lock.
func selects(prefixes []string, lock string) bool {
	return len(prefixes) == 0 || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(lock, p) })
}

// cover returns prefixes that are within the limits, and select at least the same locks. It shortens
// them until few enough are left.
func cover(prefixes []string) (out []string) {
	out = slices.Sorted(slices.Values(prefixes))
	longest := 0
	for _, p := range out {
		longest = max(longest, len(p))
	}
	for size := min(longest, prefixBytesMax); ; size-- {
		kept := out[:0]
		for _, p := range out {
			if p = p[:min(len(p), size)]; len(kept) == 0 || !strings.HasPrefix(p, kept[len(kept)-1]) {
				kept = append(kept, p)
			}
		}
		if out = kept; len(out) <= prefixesMax {
			return out
		}
	}
}

// prefixesOf returns the prefixes of a request, widened to fit the limits.
func prefixesOf(q *linkpb.WatchLocks) (out []string) {
	if len(q.Prefixes) > prefixesMax {
		return nil
	}
	for _, p := range q.Prefixes {
		out = append(out, string(p[:min(len(p), prefixBytesMax)]))
	}
	return out
}
