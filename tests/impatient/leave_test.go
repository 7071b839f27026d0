package impatient

import (
	"bufio"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// wire is an HTTP connection whose steps the test takes one by one.
type wire struct {
	*net.UnixConn
	t *testing.T
}

func dial(t *testing.T, agent *devagent.Member) wire {
	t.Helper()
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: agent.Socket})
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return wire{conn, t}
}

func (w wire) send(verb string, r request) wire {
	w.t.Helper()
	must(w.t, r.to(w.t.Context(), verb).Write(w))
	return w
}

func (w wire) token() uint64 {
	w.t.Helper()
	token, err := tokenOf(http.ReadResponse(bufio.NewReader(w), nil))
	must(w.t, err)
	return token
}

// A caller that sends a release and does not wait for the answer frees its lock. The agent is
// paused, so that it finds the caller gone.
func TestReleaseAndLeave(t *testing.T) {
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true})
	agent := cluster.Hosts[0]
	for name, c := range map[string]struct {
		acquire                                    request
		then                                       string // a request between the acquire and the release
		noToken, sameConnection, halfClose, pooled bool
	}{
		"exclusive":       {},
		"shared":          {acquire: request{Shared: true}},
		"with-a-wait":     {acquire: request{Wait: "5s"}},
		"renewed":         {then: "renew"},
		"acquired-twice":  {then: "acquire", acquire: request{RequestID: "r"}},
		"no-token":        {then: "renew", noToken: true},
		"same-connection": {then: "renew", sameConnection: true},
		"pooled":          {then: "renew", sameConnection: true, pooled: true},
		"half-closed":     {then: "renew", noToken: true, halfClose: true},
	} {
		t.Run(name, func(t *testing.T) {
			c.acquire.Key, c.acquire.Owner, c.acquire.TTL = name, owner, ttl.String()
			w := dial(t, agent)
			release := request{Key: name, Owner: owner, Version: w.send("acquire", c.acquire).token()}
			if c.pooled {
				dial(t, agent).send(c.then, c.acquire).token()
			} else if c.then != "" {
				w.send(c.then, c.acquire).token()
			}
			if c.noToken {
				release.Version = 0
			}
			agent.Pause()
			if !c.sameConnection {
				w = dial(t, agent)
			}
			_ = w.send("release", release).CloseWrite()
			if !c.halfClose {
				_ = w.Close()
			}
			agent.Resume()
			if _, err := agent.Client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: name, Owner: "next", Wait: patience / 4}); err != nil {
				t.Error(err)
			}
		})
	}
	if strings.Contains(agent.Log(), "dropped a release") {
		t.Error("the agent has logged a dropped release")
	}
}
