package processes

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Hosts without the key flood the peer and tenants' ports at once, with the messages that take the most memory
// when they are parsed. The voter must stay well below the chart's limit of 1 GiB.
func TestCrowdOfLargeHandshakes(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	const peerSlots, tenantSlots, mebibytesMax = 1024, 2048, 800
	requireFiles(t, 4*tenantSlots)
	const fitting, tooMany = 1850, 7000 // protocols in a ClientHello
	for _, c := range []struct{ certificates, protocols int }{{1024, tooMany}, {1024, fitting}, {128, fitting}} {
		t.Run(fmt.Sprintf("%d certificates, %d protocols", c.certificates, c.protocols), func(t *testing.T) {
			voter := voterWithTenants(t)
			host := voter.address()
			peerPort := net.JoinHostPort(host, "7950")
			st, err := voter.status()
			must(t, err)
			protocol := "rlk1-" + st.Keys[0].ID // a key's id is no secret
			certificate := largeCertificate(t, peerPort, protocol)
			hello := &tls.Config{
				InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519},
				NextProtos: append(slices.Repeat([]string{"a"}, c.protocols), protocol),
			}

			requireKept(t, peerPort, certificate)
			if c.protocols == fitting {
				requireKept(t, peerPort, hello)
				requireKept(t, host+devagent.TenantsPort, hello)
			}

			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			var crowd stallingCrowd
			defer crowd.running.Wait()
			defer cancel()
			before, peak := memory(t, voter.PID())>>10, 0
			crowd.add(ctx, c.certificates, peerPort, certificate)
			crowd.add(ctx, peerSlots-c.certificates, peerPort, hello)
			crowd.add(ctx, tenantSlots, host+devagent.TenantsPort, hello)
			for ctx.Err() == nil {
				peak = max(peak, memory(t, voter.PID())>>10)
				pass(20 * time.Millisecond)
			}
			figure(t, "%d stalled handshakes: the voter grew from %d to %d MiB", crowd.stalled.Load(), before, peak)
			if crowd.stalled.Load() < peerSlots || peak > mebibytesMax {
				t.Errorf("want at least %d handshakes, and at most %d MiB", peerSlots, mebibytesMax)
			}
		})
	}
}

// voterWithTenants starts an only voter, after prepare has changed it.
func voterWithTenants(t *testing.T, prepare ...func(*agent)) *agent {
	c := newCluster(t, plan{agents: 1, expect: 1})
	voter := c.agents[0]
	tenants, err := devagent.NewTenants(voter.dir)
	must(t, err)
	voter.Flags = append(voter.Flags, tenants.ServerFlags(voter.address())...)
	for _, change := range prepare {
		change(voter)
	}
	voter.start()
	c.whole(2*formTime, 1)
	return voter
}

// largeCertificate copies the public key that a port shows to anybody into a certificate with thousands of names.
func largeCertificate(t *testing.T, at, protocol string) *tls.Config {
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}}
	conn, err := tls.Dial("tcp", at, config.Clone())
	must(t, err)
	defer conn.Close()
	public := conn.ConnectionState().PeerCertificates[0].PublicKey
	_, otherKey, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	template := &x509.Certificate{URIs: slices.Repeat([]*url.URL{{}}, 7000)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, otherKey)
	must(t, err)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: otherKey}, nil
	}
	return config
}

// requireKept checks that the server waits for the rest of such a handshake. One that it refuses costs no memory.
func requireKept(t *testing.T, at string, config *tls.Config) {
	conn, err := net.Dial("tcp", at)
	must(t, err)
	defer conn.Close()
	must(t, tls.Client(&unfinishedConn{Conn: conn}, config).Handshake())
	must(t, conn.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
	if _, err := conn.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Fatalf("%s has answered or closed an unfinished handshake: %v", at, err)
	}
}

// stallingCrowd has diallers that never finish a handshake, and begin another when the server closes it.
type stallingCrowd struct {
	running sync.WaitGroup
	stalled atomic.Int64
}

func (c *stallingCrowd) add(ctx context.Context, diallers int, at string, config *tls.Config) {
	for range diallers {
		c.running.Go(func() {
			for ctx.Err() == nil {
				c.stall(ctx, at, config)
			}
		})
	}
}

func (c *stallingCrowd) stall(ctx context.Context, at string, config *tls.Config) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if tls.Client(&unfinishedConn{Conn: conn}, config).Handshake() == nil {
		c.stalled.Add(1)
		_, _ = io.Copy(io.Discard, conn)
	}
}

// unfinishedConn keeps back the end of each write after the ClientHello: the Finished message, and a part of the
// signature.
type unfinishedConn struct {
	net.Conn
	answered bool
}

func (c *unfinishedConn) Read(p []byte) (int, error) {
	c.answered = true
	return c.Conn.Read(p)
}

func (c *unfinishedConn) Write(p []byte) (int, error) {
	if !c.answered {
		return c.Conn.Write(p)
	}
	_, err := c.Conn.Write(p[:max(len(p)-100, 0)])
	return len(p), err
}
