package guard

import (
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
)

// A leftover is a wait or hold of a tenant that the tenants file no longer allows, because the tenant
// or one of its prefixes was removed.
//
//   - A wait is cancelled, or the tenant would be granted what is no longer its own.
//   - A hold stays, because the edit may be a typo. It is reported until it ends.

const (
	// searchInterval is the shortest time between two searches with the same tenants file.
	searchInterval = time.Second
	// For searchFor after an edit, a search that finds nothing is repeated: commands from before the edit
	// may still be on their way into the state.
	searchFor = 5 * time.Second
)

// leftovers is the result of one search through the state. It is never modified.
type leftovers struct {
	tenants     []*tenants.Tenant // the file with which the state was compared
	firstAt, at time.Duration     // of the first search with this file, and of this one
	nextAt      time.Duration     // the earliest time for the next one
	waits       []leftoverWait
	holds       map[string]leftoverHolds // key: the tenant's name
}

type leftoverWait struct {
	fsm.Claim
	cancel *command.Command
}

type leftoverHolds struct {
	count   int
	example string // the name of one lock
	removed bool   // the tenant is not in the file
}

// Run searches for leftovers, and cancels the waits among them, until the leadership ends.
func (g *Guard) Run() {
	if g.cfg.Tenants == nil {
		return
	}
	for {
		if found := g.searchIfDue(); found != nil {
			g.leftovers.Store(found)
			g.cancelWaits(found)
		}
		select {
		case <-chore.After(searchInterval):
		case <-g.dismissed:
		case <-g.ctx.Done():
			return
		}
	}
}

// cancelWaits cancels the waits that were found. It stops if the file changes again.
func (g *Guard) cancelWaits(found *leftovers) {
	for _, wait := range found.waits {
		if !slices.Equal(found.tenants, g.cfg.Tenants()) || !g.cancel(wait) {
			return
		}
	}
}

// cancel ends a wait, unless it has been granted meanwhile. It returns false if the leader takes no
// commands now.
func (g *Guard) cancel(wait leftoverWait) bool {
	done := make(chan error, 1)
	err := g.cfg.Leadership.Propose(consensus.Proposal{
		Command: wait.cancel, Vital: true,
		First: true, // otherwise the lock could be granted after Check, and freed while its holder relies on it
		Check: func(state *fsm.State) *command.Result {
			if now, _ := state.Claim(wait.Session, wait.Seq); now != wait.Claim {
				return &command.Result{Code: command.Code_CODE_NOT_FOUND}
			}
			return nil
		},
		Done: func(_ *command.Result, err error) { done <- err },
	})
	return err == nil && <-done == nil
}

// searchIfDue returns the leftovers under the current tenants file, or nil. A search reads the whole state, so
// it is repeated only soon after an edit, and while it finds something.
func (g *Guard) searchIfDue() *leftovers {
	last, file, now := g.leftovers.Load(), g.cfg.Tenants(), g.cfg.Clock()
	switch {
	case last == nil || !slices.Equal(last.tenants, file):
		return g.search(file, now)
	case now >= last.nextAt && (last.at-last.firstAt < searchFor || len(last.waits)+len(last.holds) > 0):
		return g.search(file, last.firstAt)
	}
	return nil
}

func (g *Guard) search(file []*tenants.Tenant, firstAt time.Duration) *leftovers {
	found := &leftovers{tenants: file, firstAt: firstAt, at: g.cfg.Clock(), holds: make(map[string]leftoverHolds)}
	byName := make(map[string]*tenants.Tenant, len(file))
	for _, t := range file {
		byName[t.Name] = t
	}
	view := g.cfg.Leadership.Node().StaleView()
	for name, claim := range view.TenantClaims {
		switch t := byName[name]; {
		case t != nil && t.Has(claim.Lock):
		case claim.Waits:
			found.waits = append(found.waits, leftoverWait{claim, view.Cancel(claim)})
		default:
			found.holds[name] = leftoverHolds{count: found.holds[name].count + 1, example: claim.Lock, removed: t == nil}
		}
	}
	found.nextAt = g.nextSearch(found.at, searchInterval)
	return found
}

// leftoverProblems names each tenant that has leftover holds.
func (g *Guard) leftoverProblems() (problems []*tenants.Problem) {
	found := g.leftovers.Load()
	if found == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(found.holds)) {
		holds := found.holds[name]
		f := finding.TenantsLeftovers.New(finding.Values{"tenant": name, "count": holds.count, "lock": tenants.Quote(holds.example)})
		if holds.removed {
			f = finding.TenantsRemoved.New(finding.Values{"tenant": name, "count": holds.count, "lock": tenants.Quote(holds.example)})
		}
		problems = append(problems, tenants.NewProblem(f))
	}
	return problems
}
