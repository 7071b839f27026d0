package membership

import (
	"hash/crc32"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/internal/finding"
)

// Checksum identifies a value of --initial, in any order. It is never 0, even for an empty list.
func Checksum(initial []string) uint32 {
	return max(crc32.ChecksumIEEE([]byte(strings.Join(slices.Sorted(slices.Values(initial)), ","))), 1)
}

// Misnamed explains why an agent is not on the list of --initial although the operator
// probably meant it. Example: the list has b1, and the agent is called b1.example.com.
// The result is nil if the list is empty, if it has the agent's name, or if it has no
// similar name.
//
// Similar names never match: b1 could also mean b1.example.org, and if --initial matched
// extra agents, they could form two clusters.
func Misnamed(name string, initial []string) *finding.Finding {
	if slices.Contains(initial, name) {
		return nil
	}
	for _, listed := range initial {
		if alike(listed, name) {
			return finding.InitialMisnames.New(finding.Values{"listed": strconv.Quote(listed), "name": strconv.Quote(name)})
		}
	}
	return nil
}

// alike reports whether two texts may be names of the same host. They may differ in
// upper and lower case, a port or a dot at the end, and one of them may lack the
// domain.
func alike(a, b string) bool {
	a, b = plainHost(a), plainHost(b)
	return a == b || strings.HasPrefix(a, b+".") || strings.HasPrefix(b, a+".")
}

func plainHost(name string) string {
	if host, _, err := net.SplitHostPort(name); err == nil {
		name = host
	}
	return strings.ToLower(strings.TrimSuffix(strings.TrimSpace(name), "."))
}

// misnamed returns the distinct results of Misnamed for this agent and all others in the view.
func (b *Bootstrap) misnamed(v snapshot) (why finding.List) {
	for _, m := range append([]Member{{Name: b.cfg.Name, Forwarder: b.cfg.Forwarder}}, v.members...) {
		if !m.Forwarder {
			why.Add(Misnamed(m.Name, b.cfg.Initial))
		}
	}
	return why.Shown()
}
