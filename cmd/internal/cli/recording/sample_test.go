//go:build linux

package recording

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const sampleEvery = 250 * time.Millisecond

// sample is what raftlock status has said on one host at one moment.
type sample struct {
	host   string
	at     time.Duration // since the sampling began
	status *api.StatusResponse
	text   string // only the lines that judge or advise
}

func (s sample) String() string {
	return fmt.Sprintf("%s at %s:\n%s", s.host, s.at.Round(sampleEvery/5), s.text)
}

// sampleDuring starts a cluster with a standby and a tenant's sidecar, and runs prepare, which may be nil. It then asks each host that
// runs for its status, again and again, until change has returned.
func sampleDuring(t *testing.T, prepare, change func(*world)) (all []sample) {
	needs.Long(t)
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, true)
		defer w.close()
		w.awaitFirstLeader()
		if prepare != nil {
			prepare(w)
		}
		var mu sync.Mutex
		var samplers sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		defer samplers.Wait()
		defer stop()
		began := time.Now()
		for _, m := range slices.Concat(w.Members(), w.Sidecars) {
			samplers.Go(func() {
				lives := map[[2]any]context.Context{} // a host that restarts has its dead agent for a moment
				for ; ctx.Err() == nil; time.Sleep(sampleEvery) {
					agent := [2]any{m.Agent(), m.Sidecar()}
					life := cmp.Or(lives[agent], m.Host.Context())
					if lives[agent] = life; life.Err() != nil {
						continue
					}
					if s, err := w.service(m).Status(ctx, &api.StatusRequest{}); err == nil && life.Err() == nil {
						mu.Lock()
						all = append(all, sample{host: m.Host.Name, at: time.Since(began), status: s})
						mu.Unlock()
					}
				}
			})
		}
		change(w)
	})
	addTexts(t, all)
	return all
}

var judging = regexp.MustCompile(`(?m)^(healthy|leader|quorum|outlook|repair|warning|recovery|upgrade):.*\n( .*\n)*|^and .*\n`)

// addTexts runs the CLI, once for each change in a host's status. With -v, it logs those changes.
func addTexts(t *testing.T, all []sample) {
	dir := fakeagent.SocketDir(t)
	a, err := fakeagent.Listen(filepath.Join(dir, "socket"))
	must(t, err)
	defer a.Close()
	last := map[string]sample{}
	for i := range all {
		s, before := &all[i], last[all[i].host]
		if s.text = before.text; s.text == "" || essence(s.status) != essence(before.status) {
			a.SetStatus(s.status)
			text, _ := status(t, dir)
			s.text = strings.Join(judging.FindAllString(text, -1), "")
		}
		if withoutChance(s.text) != withoutChance(before.text) {
			t.Log(s)
		}
		last[s.host] = *s
	}
}

// essence leaves out the measurements of a status, which change all the time.
func essence(s *api.StatusResponse) string {
	text := fmt.Sprint(s.ClusterId, s.Reach, s.HasQuorum, s.LeaderName, s.Draining, s.Behind, s.VotersWanted, s.ClusterVersion, s.Findings)
	for _, n := range s.Nodes {
		text += fmt.Sprint(n.Name, n.Role, n.Alive, n.Slow, n.NotCounted)
	}
	return text
}
