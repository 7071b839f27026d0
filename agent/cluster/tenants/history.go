package tenants

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/telemetry/key"
)

// A tenant's first prefix says what its short lock names mean. The leader knows which prefix is in use
// only from the sidecars that have connected to it. So each server also remembers the first prefixes,
// across restarts, and reports a change before any sidecar can log in with it.

const (
	// historyFile is the name of the history in the data directory.
	historyFile = "tenant-prefixes"
	// changeReportedFor is long enough for the alert to fire, and for running sidecars to reach the leader.
	changeReportedFor = 15 * time.Minute
)

// history has the first prefix of each tenant, login token and namespace. The last two follow a team
// that is renamed, or moved to another tenant. It is never modified.
type history map[string]firstPrefix

type firstPrefix struct {
	Tenant string `json:"tenant"`
	Prefix string `json:"prefix"`
	// Former is the prefix before the edit at ChangedAt.
	Former    string    `json:"former,omitempty"`
	ChangedAt time.Time `json:"changed_at,omitzero"`
}

// changed reports whether the prefix was changed recently, and not changed back.
func (p firstPrefix) changed(now time.Time) bool {
	return p.Former != p.Prefix && now.Sub(p.ChangedAt) < changeReportedFor
}

// after returns the history once f is loaded.
func (h history) after(f *file, now time.Time) history {
	next := history{}
	for name, p := range h {
		if name == p.Tenant { // a removed tenant may return while its sidecars still run
			next[name] = p
		}
	}
	note := func(name string, t *Tenant) {
		p, known := h[name]
		if known && p.Prefix != t.Prefixes[0] {
			if !p.changed(now) {
				p.Former = p.Prefix
			}
			p.ChangedAt = now
		}
		p.Tenant, p.Prefix = t.Name, t.Prefixes[0]
		next[name] = p
	}
	for _, t := range f.tenants {
		note(t.Name, t)
	}
	for credential, t := range f.owners {
		note(credential, t)
	}
	return next
}

// problem reports the recent changes, or returns nil.
func (h history) problem(wall func() time.Time) *Problem {
	var changes []string
	for _, p := range h {
		if p.changed(wall()) {
			changes = append(changes, fmt.Sprintf("%s from %q to %q", p.Tenant, p.Former, p.Prefix))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	slices.Sort(changes)
	return ProblemPrefix.Warning("an edit has changed a tenant's first prefix, which says what its lock names mean (%.200s): undo it, unless the team has stopped its sidecars",
		strings.Join(slices.Compact(changes), ", "))
}

// remember adds a file to the history. A history that cannot be read or stored keeps no file from loading.
func (r *Registry) remember(f *file) {
	store := r.cfg.Store
	if store == nil {
		return
	}
	r.mu.Lock()
	before := r.history
	r.mu.Unlock()
	if before == nil {
		data, err := store.Load(historyFile)
		if storage.MayPass(err) {
			r.cfg.Log.Warn("cannot read the tenants' first prefixes, so a change of them goes unreported", key.Error, err)
			return // the next load tries again
		}
		if json.Unmarshal(data, &before) != nil {
			before = nil
		}
	}
	after := before.after(f, r.cfg.Wall())
	r.mu.Lock()
	r.history = after
	r.mu.Unlock()
	if !maps.Equal(before, after) {
		data, _ := json.Marshal(after) // no value of this type can fail
		if err := store.Save(historyFile, data); err != nil {
			r.cfg.Log.Warn("cannot store the tenants' first prefixes", key.Error, err)
		}
	}
}
