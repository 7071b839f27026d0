package processes

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Every voter's host is replaced three times over, with default settings, by somebody who only waits
// for /readyz. An application on a forwarder keeps its lock, and another one takes locks all the
// time.
func TestEveryHostIsReplacedThreeTimes(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	parallel(t)
	c := newCluster(t, plan{agents: 10, expect: 3, forwarders: 1})
	first, second, third, stays := c.agents[0:3], c.agents[3:6], c.agents[6:9], c.agents[9]
	for _, a := range first {
		a.start()
	}
	stays.start()
	for _, a := range first {
		a.awaitReady()
	}
	c.whole(formTime, 3)
	const ttl = 30 * time.Second // enough for an election on a busy machine, and shorter than the test
	w := &witnesses{underFire: &underFire{cluster: c}, paces: map[*agent]*pace{stays: {last: clock()}}}
	w.keep("kept", stays.application().open(ttl), stays.application().open(ttl))
	stop, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	all.Go(func() { w.paces[stays].runSlowly(stop, t, stays) })

	for _, r := range []struct {
		how     string
		replace func(i int)
	}{
		{"switched off, then a new host", func(i int) {
			must(t, first[i].Cmd.Process.Signal(unix.SIGSTOP)) // it does not even close its connections
			second[i].start()
			second[i].awaitReady()
			first[i].Kill()
		}},
		{"killed, then the same host with an empty disk", func(i int) {
			second[i].Kill()
			must(t, os.RemoveAll(filepath.Join(second[i].dir, "data")))
			second[i].start()
			second[i].awaitReady()
		}},
		{"a new host, then SIGTERM", func(i int) {
			third[i].start()
			third[i].awaitReady()
			second[i].leave()
		}},
	} {
		began, longest := clock(), time.Duration(0)
		for i := range 3 {
			r.replace(i)
			longest = max(longest, w.check(r.how))
		}
		figure(t, "%s: three hosts in %s; longest pause of an application's locks: %s", r.how, round(clock()-began), round(longest))
	}
	c.whole(formTime, 3)
	k := w.kept[0]
	k.holder.must(order{Do: "unlock", Lock: k.name})
	if got := c.good(k.granted, "the next one's lock"); got.Token <= k.first.Token {
		t.Errorf("the lock has token %d after %d", got.Token, k.first.Token)
	}
	figure(t, "after the last stop: longest pause of an application's locks: %s", round(w.paces[stays].pause()))
}

// awaitReady waits until /readyz answers 200.
func (a *agent) awaitReady() {
	a.c.t.Helper()
	client := http.Client{Timeout: askTime, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", a.Socket)
		},
	}}
	defer client.CloseIdleConnections()
	until(a.c.t, 2*formTime, a.Name+" is ready", func() error {
		r, err := client.Get("http://localhost/readyz")
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if r.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", r.Status, body)
		}
		return err
	})
}

// runSlowly takes and releases a lock twenty times a second.
func (p *pace) runSlowly(stop context.Context, t testing.TB, at *agent) {
	s, err := raftlock.NewSession(stop, raftlock.WithSocket(at.Socket), raftlock.WithGrace(0), raftlock.WithTTL(longTTL))
	if err != nil {
		t.Errorf("open a session at %s: %v", at.Name, err)
		return
	}
	for err == nil {
		var l *raftlock.Lock
		if l, err = s.Lock(stop, "pace"); err == nil {
			p.turned()
			err = l.Unlock(stop)
		}
		pass(50 * time.Millisecond)
	}
	if stop.Err() == nil {
		t.Errorf("lock and unlock at %s: %v", at.Name, err)
	}
	_ = s.Close(stop) // the agent is killed next
}
