package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/yamldoc"
)

// A tenant's first prefix says what its short lock names mean. If it changed while sidecars run, old and
// new ones would take two locks for one name. So each server remembers the first prefixes, across
// restarts, and refuses a file that changes one without confirming it.
//
// A new server remembers nothing, so each server also learns the first prefixes from its leader. If the
// file that it has loaded changes one, that prefix is *disputed*, and the server gives it to no sidecar.

// ErrFirstPrefix is wrapped by the error for a file that changes a first prefix, or may do so, without confirming it.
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

// sharedBytesMax keeps a history from making a link's first message too large. It has room for about
// 10,000 tenants with a token each.
const sharedBytesMax = 2 << 20

// after returns the history once f is loaded. It leaves out unconfirmed changes, and returns the names of
// their tenants. Its error has a line for each.
func (h history) after(f *file) (next history, disputed []string, err error) {
	next = history{}
	for name, p := range h {
		if name == p.Tenant { // a removed tenant may return while its sidecars still run
			next[name] = p
		}
	}
	former := map[*Tenant]string{}
	note := func(name string, t *Tenant) {
		if p, known := h[name]; known && p.Prefix != t.Prefixes[0] && !f.entries[t].confirmed {
			former[t], next[name] = p.Prefix, p
		} else {
			next[name] = firstPrefix{Tenant: t.Name, Prefix: t.Prefixes[0]}
		}
	}
	for _, credential := range slices.Sorted(maps.Keys(f.owners)) {
		note(credential, f.owners[credential])
	}
	var errs []error
	for _, t := range f.tenants {
		note(t.Name, t)
		if was, changed := former[t]; changed {
			disputed = append(disputed, t.Name)
			errs = append(errs, fmt.Errorf("%s:%d: the first prefix for the sidecars of %s changes from %.80q to %.80q, so %w: undo that, or stop them and add %s: %.80[5]q",
				f.path, f.entries[t].line, t.Name, was, t.Prefixes[0], ErrFirstPrefix, confirmKey))
		}
	}
	return next, disputed, yamldoc.Join(f.path, errs)
}

// remember adds a file to the history, or returns why the file is refused. The caller holds r.loading.
func (r *Registry) remember(f *file) error {
	before, err := r.loadHistory()
	if err != nil {
		return err
	}
	after, _, err := before.after(f)
	if err != nil {
		return err
	}
	r.loaded = f
	r.setHistory(before, after, nil, nil)
	return nil
}

// FirstPrefixesDigest identifies the first prefixes that this server knows.
func (r *Registry) FirstPrefixesDigest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.historyDigest
}

// FirstPrefixesFor returns what a server with this digest is to learn, or nil. It must not be modified.
func (r *Registry) FirstPrefixesFor(digest string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if digest == "" || digest == r.historyDigest || len(r.historyData) > sharedBytesMax {
		return nil
	}
	return r.historyData
}

// LearnFirstPrefixes adopts the result of the leader's FirstPrefixesFor, and compares the loaded file with it.
func (r *Registry) LearnFirstPrefixes(data []byte) {
	r.loading <- struct{}{}
	defer func() { <-r.loading }()
	var leaders history
	if json.Unmarshal(data, &leaders) != nil || r.loaded == nil {
		return
	}
	both := maps.Clone(r.history)
	maps.Copy(both, leaders)
	after, disputed, err := both.after(r.loaded)
	if err != nil {
		r.cfg.Log.Error("the tenants file changes a first prefix that the leader knows", key.Error, err)
	}
	r.setHistory(r.history, after, disputed, err)
}

// setHistory replaces the history, and stores it if it has changed. A failure to store it keeps no file
// from loading, because the file may revoke a token. The caller holds r.loading.
func (r *Registry) setHistory(before, after history, disputed []string, dispute error) {
	data, _ := json.Marshal(after) // no value of this type can fail
	r.mu.Lock()
	r.history, r.historyData, r.historyDigest = after, data, Hash(string(data))
	r.disputed, r.dispute = disputed, dispute
	r.mu.Unlock()
	if r.cfg.Store != nil && !maps.Equal(before, after) {
		if err := r.cfg.Store.Save(historyFile, data); err != nil {
			r.cfg.Log.Warn("cannot store the tenants' first prefixes", key.Error, err)
		}
	}
}

// PrefixDisputed reports whether the tenant's first prefix in this server's file is disputed.
func (l *Login) PrefixDisputed() bool {
	if l.registry == nil {
		return false
	}
	l.registry.mu.Lock()
	defer l.registry.mu.Unlock()
	return slices.Contains(l.registry.disputed, l.Tenant.Name)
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
