package sim

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/api/health"
)

// These stories are about what servers answer to the login of a tenant's sidecar.

func withShop(cfg *ClusterConfig) {
	cfg.Tenants = fmt.Sprintf("tenants: {shop: {tokens: [%q]}}", tenants.Hash("token"))
}

// endedConn is a link that has ended, so that a login returns after its answer.
type endedConn struct{}

func (endedConn) Send([]*link.Down) error   { return io.EOF }
func (endedConn) Recv() ([]*link.Up, error) { return nil, io.EOF }
func (endedConn) NextBytes() (int, error)   { return 0, io.EOF }
func (endedConn) Close()                    {}

// loginAt returns a member's answer to a valid login that has been through the changes.
func loginAt(m *Member, changes ...func(*linkpb.Login)) (answer *linkpb.Welcome) {
	secret := []byte(time.Now().String())
	login := &linkpb.Login{Token: "token", Secret: secret, Hello: &linkpb.Hello{
		VersionMin: link.VersionMin, VersionMax: link.VersionMax, Agent: "pod", Incarnation: link.Incarnation(secret), Link: 1,
	}}
	for _, change := range changes {
		change(login)
	}
	m.Agent().ServeTenant(context.Background(), login, func(w *linkpb.Welcome) error { answer = w; return nil }, endedConn{})
	return answer
}

func ofCluster(id string) func(*linkpb.Login) {
	return func(l *linkpb.Login) { l.Hello.ClusterId = id }
}

func (c *Cluster) mustAnswer(w *linkpb.Welcome, refusal linkpb.Welcome_Refusal, detail string) {
	if w.Refusal != refusal || !strings.Contains(w.Tenant.Detail, detail) {
		c.Fatal("the answer is %v, want %v with %q", w, refusal, detail)
	}
}

const loginAccepted = linkpb.Welcome_REFUSAL_UNSPECIFIED

func TestStoryTenantLogins(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		c.mustAnswer(loginAt(leader), loginAccepted, "")
		c.mustAnswer(loginAt(leader, ofCluster(leader.Agent().ClusterID())), loginAccepted, "")
		c.mustAnswer(loginAt(leader, ofCluster("other")), linkpb.Welcome_REFUSAL_WRONG_CLUSTER, "belongs to the cluster other")
		c.mustAnswer(loginAt(leader, func(l *linkpb.Login) { l.Hello.Incarnation++ }), linkpb.Welcome_REFUSAL_DENIED, "incarnation")
		c.mustAnswer(loginAt(leader, func(l *linkpb.Login) { l.Hello.VersionMin, l.Hello.VersionMax = 99, 99 }), linkpb.Welcome_REFUSAL_VERSION, "upgrade")
		for _, m := range []*Member{leader, others[0]} {
			w := loginAt(m, func(l *linkpb.Login) { l.Token = "wrong" })
			if !proto.Equal(w, &linkpb.Welcome{Refusal: linkpb.Welcome_REFUSAL_DENIED, Tenant: &linkpb.TenantWelcome{Detail: w.Tenant.Detail}}) {
				c.Fatal("%s tells a stranger %v", m.Host, w)
			}
		}
		for _, m := range []*Member{others[0], c.Forwarders[0]} {
			if w := loginAt(m); w.Refusal != linkpb.Welcome_REFUSAL_NOT_LEADER || w.LeaderAddress != leader.Host.Addr() || w.Term != term {
				c.Fatal("%s answers %v, want the leader %s of term %d", m.Host, w, leader.Host.Addr(), term)
			}
		}
	}, asShipped(3), withShop)
}

// A login during an election gets one answer, which has the new leader. Without a quorum it gets one a second.
func TestStoryTenantLoginWaitsForALeader(t *testing.T) {
	story(t, func(c *Cluster) {
		old, _, others := c.settledLeader()
		at := c.Forwarders[0]
		loginAt(at)
		old.Host.Crash()
		c.Wait(time.Second, "end of the link", func() bool { _, _, _, linked := at.Agent().LeaderLink(); return !linked })
		if w, leader := loginAt(at), c.Leader(); leader == nil || w.LeaderAddress != leader.Host.Addr() {
			c.Fatal("during an election, the answer is %v", w)
		}

		others[0].Host.Crash()
		time.Sleep(10 * time.Second)
		began := time.Now()
		if w := loginAt(others[1]); w.Refusal != linkpb.Welcome_REFUSAL_NOT_LEADER || w.LeaderAddress != "" || !w.Tenant.NoQuorum || time.Since(began) != time.Second {
			c.Fatal("without a quorum, the answer is %v after %v", w, time.Since(began))
		}
	}, asShipped(3), withShop)
}

func TestStoryTenantsFollowARecovery(t *testing.T) {
	story(t, func(c *Cluster) {
		c.settledLeader()
		left := c.loseVoters()
		old := left.Agent().ClusterID()
		result, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.Wait(time.Minute, "leader of the new cluster", func() bool { return left.Agent().Leading() })
		c.Wait(time.Minute, "login of the old cluster's sidecar", func() bool {
			w := loginAt(left, ofCluster(old))
			return w.Refusal == loginAccepted && w.Tenant.ClusterId == result.ClusterID
		})
		c.mustAnswer(loginAt(left, ofCluster(old+"-2-later")), linkpb.Welcome_REFUSAL_WRONG_CLUSTER, "")
	}, asShipped(3), withShop)
}

func TestStoryVotersWhoseTenantsDiffer(t *testing.T) {
	story(t, func(c *Cluster) {
		_, _, others := c.settledLeader()
		odd := others[0]
		restartWith := func(file string) {
			c.cfg.Tenants = file
			odd.Host.Restart()
			time.Sleep(10 * time.Second)
		}
		restartWith(c.cfg.Tenants + " # only a comment differs")
		c.statusSays("", "")
		restartWith("tenants: {}")
		c.statusSays(health.TenantsFault, "the tenants file of "+odd.Host.Name+" differs from the leader's")
		restartWith("")
		c.statusSays("", "no --tenants-file on "+odd.Host.Name+":")
		_, err := c.transferLeader(c.Forwarders[0], odd.Host.Name)
		c.must("transfer-leader", err)
		c.settledLeader()
		c.mustAnswer(loginAt(others[1]), linkpb.Welcome_REFUSAL_DENIED, "leader has no tenants' port")
	}, asShipped(3), withShop)
}
