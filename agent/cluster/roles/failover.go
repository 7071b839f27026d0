package roles

import (
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// defaultTTL is the clients' default. A lock is sure to survive an outage of half its TTL.
	defaultTTL = 10 * time.Second
	// intervalsPerTimeout is the ratio of Raft's heartbeat timeout to --heartbeat-interval. A voter replaces a
	// silent leader after 5/4 of that timeout.
	intervalsPerTimeout = 10
	// The longest settings with which each wait stays within half of defaultTTL.
	heartbeatIntervalMax = defaultTTL / 2 * 4 / 5 / intervalsPerTimeout
	electionTimeoutMax   = defaultTTL / 2
)

// slowFailover names the members whose settings can make a failover cost locks, or returns nil. Standbys are
// included, because they get votes. With one voter there is no failover.
func (s survey) slowFailover(members []Server) *finding.Finding {
	var slowToNotice, slowToElect []string
	var interval, timeout time.Duration // the longest of each
	for _, m := range members {
		hello := s.agents[m.ID].Server
		if d := time.Duration(hello.GetHeartbeatTimeoutNanos()) / intervalsPerTimeout; d > heartbeatIntervalMax {
			slowToNotice, interval = append(slowToNotice, m.Name), max(interval, d)
		}
		if d := time.Duration(hello.GetElectionTimeoutNanos()); d > electionTimeoutMax {
			slowToElect, timeout = append(slowToElect, m.Name), max(timeout, d)
		}
	}
	switch failover := interval * intervalsPerTimeout * 5 / 4; {
	case s.Voters <= 1:
	case slowToNotice != nil:
		return finding.SlowFailover.New(finding.Values{"agents": strings.Join(slowToNotice, ", "), "interval": interval, "failover": failover, "ttl": defaultTTL, "limit": heartbeatIntervalMax, "safe_ttl": 2 * failover})
	case slowToElect != nil:
		return finding.SlowElection.New(finding.Values{"agents": strings.Join(slowToElect, ", "), "timeout": timeout, "ttl": defaultTTL, "limit": electionTimeoutMax})
	}
	return nil
}
