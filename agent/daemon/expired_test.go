package daemon

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestExpiredCertificateCountsOnlyWithPeers(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	voter := alone(t)
	withCertificate(t, &voter, time.Now().Add(-time.Minute))
	d, _ := running(t, voter)
	awaitStatus(t, voter, "that it is healthy", isHealthy)
	if err := errors.Join(d.reloadFaults()...); err != nil {
		t.Errorf("a sole voter: %v", err)
	}

	forwarder, own := voter, alone(t)
	forwarder.Name, forwarder.Dev, forwarder.Role, forwarder.Join = "b", false, options.RoleForwarder, []string{d.pool.GossipAddress()}
	forwarder.DataDir, forwarder.Socket, forwarder.AdminSocket = own.DataDir, own.Socket, own.AdminSocket
	running(t, forwarder)
	awaitStatus(t, forwarder, "why it finds no cluster, and that a restart would fail", func(st raftlock.Status) bool {
		return strings.Contains(st.Doing, voter.TLSCert+": the certificate expired at") && !strings.Contains(st.Doing, "belong") &&
			len(st.Warnings) == 1 && strings.Contains(st.Warnings[0], "a restart would fail")
	})
}
