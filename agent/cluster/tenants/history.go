package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/raftlock/raftlock/telemetry/key"
)

// A tenant's first prefix says what its short lock names mean. If it changed while sidecars run, old and
// new ones would take two locks for one name. So each server remembers the first prefixes, across
// restarts, and refuses a file that changes one without confirming it.

// ErrFirstPrefix is wrapped by the error for a file that changes a first prefix without confirming it.
var ErrFirstPrefix = errors.New("one name could have two holders")

// historyFile is the name of the history in the data directory.
const historyFile = "tenant-prefixes"

// history has the first prefix of each tenant, login token and namespace. The last two follow a team
// that is renamed, or moved to another tenant. It is never modified.
type history map[string]firstPrefix

type firstPrefix struct {
	Tenant string `json:"tenant"`
	Prefix string `json:"prefix"`
}

// after returns the history once f is loaded. Its error has a line for each unconfirmed change.
func (h history) after(f *file) (history, error) {
	next := history{}
	for name, p := range h {
		if name == p.Tenant { // a removed tenant may return while its sidecars still run
			next[name] = p
		}
	}
	former := map[*Tenant]string{}
	note := func(name string, t *Tenant) {
		if p, known := h[name]; known && p.Prefix != t.Prefixes[0] && !f.entries[t].confirmed {
			former[t] = p.Prefix
		}
		next[name] = firstPrefix{Tenant: t.Name, Prefix: t.Prefixes[0]}
	}
	for _, credential := range slices.Sorted(maps.Keys(f.owners)) {
		note(credential, f.owners[credential])
	}
	var errs []error
	for _, t := range f.tenants {
		note(t.Name, t)
		if was, changed := former[t]; changed {
			errs = append(errs, fmt.Errorf("%s:%d: the first prefix for the sidecars of %s changes from %.80q to %.80q, so %w: undo that, or stop them and add %s: %.80[5]q",
				f.path, f.entries[t].line, t.Name, was, t.Prefixes[0], ErrFirstPrefix, confirmKey))
		}
	}
	return next, errors.Join(errs...)
}

// remember adds a file to the history, or returns why the file is refused. A history that cannot be
// stored keeps no file from loading, because the file may revoke a token.
func (r *Registry) remember(f *file) error {
	before, err := r.loadHistory()
	if err != nil {
		return err
	}
	after, err := before.after(f)
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.history = after
	r.mu.Unlock()
	if r.cfg.Store != nil && !maps.Equal(before, after) {
		data, _ := json.Marshal(after) // no value of this type can fail
		if err := r.cfg.Store.Save(historyFile, data); err != nil {
			r.cfg.Log.Warn("cannot store the tenants' first prefixes", key.Error, err)
		}
	}
	return nil
}

// loadHistory returns the history, which it reads from the store the first time.
func (r *Registry) loadHistory() (history, error) {
	r.mu.Lock()
	h := r.history
	r.mu.Unlock()
	if h != nil || r.cfg.Store == nil {
		return h, nil
	}
	data, err := r.cfg.Store.Load(historyFile)
	if err != nil {
		return nil, fmt.Errorf("read the tenants' former first prefixes: %w", err)
	}
	if data != nil && json.Unmarshal(data, &h) != nil {
		return nil, fmt.Errorf("the file %s in the data directory is damaged: check that no tenant's first prefix has changed, and delete it", historyFile)
	}
	return h, nil
}
