// Package policyfile loads a host's policy from its file, and keeps it up to date while the file and the
// host's users and groups change. An invalid file changes nothing: the previous policy stays.
//
// Goroutines: File.Run has one that repeats the lookup of users, and a lookup has one for each name.
// All have ended when their caller returns.
package policyfile

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/internal/filewatch"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds"
)

const (
	// namesTimeout limits the lookup of a new policy's users and groups. After it, the policy takes
	// effect without the missing ids.
	namesTimeout = 2 * time.Second
	// namesInterval is how often the lookup is repeated, because users are created and deleted.
	namesInterval = time.Minute
	// namesRetry replaces namesInterval while some lookups fail.
	namesRetry = 5 * time.Second
	// namesAtOnce is how many names are looked up at the same time.
	namesAtOnce = 8
)

// File holds this host's policy, and reloads it when the file changes.
type File struct {
	path string
	log  *slog.Logger
	now  atomic.Pointer[policy.Policy]
	// Counts tracks each user's quota usage, across updates.
	Counts *policy.Counts
	// After each policy update, the channel in changes is closed and replaced, and Updated is called.
	changes atomic.Pointer[chan struct{}]
	Updated func() // may be set before Run

	known []string // the file's initial content, which the file watcher compares with
	// failure says why the newest file was not loaded.
	failure atomic.Pointer[error]

	// mu guards the fields below, and serializes policy updates. It is held during slow user
	// lookups, so requests must not take it.
	mu     sync.Mutex
	ids    map[policy.Name]policy.ID
	silent bool     // some lookups failed
	logged []string // the remarks that were logged last
}

// Check returns why Open would fail, or nil.
func Check(path string) error {
	p, _, err := readPolicy(path)
	if err != nil {
		return err
	}
	return new(File).replace(context.Background(), p)
}

// Remarks returns warnings about a policy file. Check reports its errors.
func Remarks(path string) []string {
	f, err := Open(path, nil)
	if err != nil {
		return nil
	}
	return f.logged
}

// readPolicy reads a policy, and returns the content of its file too.
func readPolicy(path string) (*policy.Policy, []string, error) {
	content, err := filewatch.Read(path)
	p, err := parsePolicy(path, content, err)
	return p, content, err
}

// parsePolicy takes the results of filewatch.Read.
func parsePolicy(path string, content []string, err error) (*policy.Policy, error) {
	if missing, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, typed.Flagf("--policy-file", "%s: %w", path, missing.Err)
	} else if err != nil {
		return nil, typed.Flagf("--policy-file", "%w", err)
	}
	return policy.Parse(path, content[0])
}

// Open reads the policy. It waits up to namesTimeout for the lookup of its users and groups.
// It logs no remarks: see Remarks.
func Open(path string, log *slog.Logger) (*File, error) {
	p, content, err := readPolicy(path)
	if err != nil {
		return nil, err
	}
	f := &File{path: path, log: log, known: content, Updated: func() {}}
	changes := make(chan struct{})
	f.changes.Store(&changes)
	if err := f.replace(context.Background(), p); err != nil {
		return nil, err
	}
	f.logged = f.now.Load().Remarks()
	f.Counts = policy.NewCounts(f.now.Load())
	return f, nil
}

// Current returns the active policy.
func (f *File) Current() *policy.Policy { return f.now.Load() }

// Changed returns a channel that is closed at the next update.
func (f *File) Changed() <-chan struct{} { return *f.changes.Load() }

// use makes p the active policy, or returns why p is invalid. If p is nil, it only looks up the active
// policy's users again.
func (f *File) use(ctx context.Context, p *policy.Policy) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p != nil {
		if err := f.replace(ctx, p); err != nil {
			return err
		}
	} else if !f.refresh(ctx) {
		return nil
	}
	f.Counts.Use(f.now.Load())
	next := make(chan struct{})
	close(*f.changes.Swap(&next))
	f.Updated()
	if remarks := f.now.Load().Remarks(); !slices.Equal(remarks, f.logged) {
		f.logged = remarks
		for _, remark := range remarks {
			f.log.Warn("possible mistake in the policy", "reason", remark)
		}
	}
	return nil
}

// replace looks up the users of p, and makes p the active policy unless it is invalid with their ids. The
// caller holds mu.
func (f *File) replace(ctx context.Context, p *policy.Policy) error {
	ids, silent := f.lookUp(ctx, p.Names())
	p = p.WithIDs(ids)
	if err := p.Check(); err != nil {
		return err
	}
	f.ids, f.silent = ids, silent
	f.now.Store(p)
	return nil
}

// refresh looks up the active policy's users again, and reports whether an id has changed. The caller holds mu.
func (f *File) refresh(ctx context.Context) (changed bool) {
	p, before := f.now.Load(), f.ids
	f.ids, f.silent = f.lookUp(ctx, p.Names())
	f.now.Store(p.WithIDs(f.ids))
	return !maps.Equal(before, f.ids)
}

// lookUp resolves user and group names to ids. If a lookup fails, the previous id is kept. silent is true
// if a name has neither. The caller holds mu.
func (f *File) lookUp(ctx context.Context, names []policy.Name) (ids map[policy.Name]policy.ID, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	ids = make(map[policy.Name]policy.ID, len(names))
	var found sync.Mutex // guards ids
	var all sync.WaitGroup
	places := make(chan struct{}, namesAtOnce)
	for _, name := range names {
		old, had := f.ids[name]
		all.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			id, answered := lookUpOne(ctx, name, old)
			if !answered {
				id, answered = old, had
			}
			found.Lock()
			defer found.Unlock()
			if answered {
				ids[name] = id
			}
		})
	}
	all.Wait()
	return ids, len(ids) < len(names)
}

// lookUpOne resolves a user or group name to its id. A name that is no longer found keeps its old
// id until that id belongs to another name, because an LDAP or SSSD outage looks like a deletion.
func lookUpOne(ctx context.Context, name policy.Name, old policy.ID) (id policy.ID, answered bool) {
	in := uds.Users
	if name.Group {
		in = uds.Groups
	}
	_, number, found, err := in.Find(ctx, name.Name)
	switch {
	case err != nil:
		return policy.ID{}, false
	case found:
		return policy.ID{Number: number, Exists: true}, true
	case !old.Exists:
		return policy.ID{}, true
	}
	now, _, found, err := in.Find(ctx, strconv.FormatUint(uint64(old.Number), 10))
	if err != nil || !found || now == name.Name {
		return old, true
	}
	return policy.ID{}, true
}

// Run reloads the policy file and refreshes user and group ids until ctx ends.
func (f *File) Run(ctx context.Context) error {
	var names sync.WaitGroup
	defer names.Wait()
	names.Go(func() { f.followNames(ctx) })
	filewatch.Run(ctx, f.known, func(content []string, err error) { f.Apply(ctx, content, err) }, f.path)
	return nil
}

func (f *File) followNames(ctx context.Context) {
	for sleep.For(ctx, f.pause()) {
		_ = f.use(ctx, nil) // only a new policy can be invalid
	}
}

func (f *File) pause() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.silent {
		return namesRetry
	}
	return namesInterval
}

// Apply takes the file's new content, as filewatch gives it. If it is invalid, the old policy stays.
func (f *File) Apply(ctx context.Context, content []string, err error) {
	p, err := parsePolicy(f.path, content, err)
	if err == nil {
		err = f.use(ctx, p)
	}
	f.failure.Store(&err)
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			f.log.Error("invalid policy file: keeping the previous policy", "reason", line)
		}
		return
	}
	f.log.Info("reloaded the policy", "file", f.path)
}

// ReloadError says why the newest file was not loaded, or returns nil. A start would fail with the same error.
func (f *File) ReloadError() error {
	if err := f.failure.Load(); err != nil {
		return *err
	}
	return nil
}
