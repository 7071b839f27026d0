package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/api/health"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// An agent with an expired certificate reaches no voter, although they all run.
func TestStatusDoesNotBlameVotersForAnExpiredCertificate(t *testing.T) {
	for left, want := range map[time.Duration]string{time.Hour: "if voters are down", -time.Hour: "renew the expired certificates"} {
		s := raftlock.Status{ClusterID: "c", Conditions: health.Verdict{health.NoQuorum}, CertificateExpires: time.Now().Add(left)}
		if got := repair(s, summarize(s)); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("with %v left: %q", left, got)
		}
	}
}
