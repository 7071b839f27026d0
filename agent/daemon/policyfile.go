package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/internal/filewatch"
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

// rules holds this host's policy, and reloads it when the file changes.
type rules struct {
	path string
	host string // for the texts of refusals
	log  *slog.Logger
	now  atomic.Pointer[policy.Policy]
	// denials logs the requests that the rules deny.
	denials *denials
	// counts tracks each user's quota usage. clock reads the host's CLOCK_BOOTTIME.
	counts *policy.Counts
	clock  func() time.Duration
	// forgetGone is service.API.ForgetGone.
	forgetGone func(ctx context.Context, lock string) bool
	// refusedChanges has capacity 1. See followKept.
	refusedChanges chan refusedChange
	// After each policy update, the channel in changes is closed and replaced, and told is called.
	changes atomic.Pointer[chan struct{}]
	told    func()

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

func (o Options) validatePolicy() error {
	if o.PolicyFile == "" {
		return nil
	}
	p, _, err := readPolicy(o.PolicyFile)
	if err != nil {
		return err
	}
	return new(rules).replace(context.Background(), p)
}

// policyRemarks returns warnings about the policy. validatePolicy reports its errors.
func (o Options) policyRemarks() []string {
	if o.PolicyFile == "" {
		return nil
	}
	r, err := openRules(o, nil)
	if err != nil {
		return nil
	}
	return r.logged
}

// readPolicy reads a policy, and returns the content of its file too.
func readPolicy(path string) (*policy.Policy, []string, error) {
	content, err := filewatch.Read(path)
	p, err := parsePolicy(path, content, err)
	return p, content, err
}

// parsePolicy takes the results of filewatch.Read.
func parsePolicy(path string, content []string, err error) (*policy.Policy, error) {
	if missing := (*fs.PathError)(nil); errors.As(err, &missing) {
		return nil, typed.Flagf("--policy-file", "%s: %w", path, missing.Err)
	} else if err != nil {
		return nil, typed.Flagf("--policy-file", "%w", err)
	}
	p, err := policy.Parse(path, content[0])
	if err != nil {
		return nil, errors.New(secret.ReplaceAllString(err.Error(), "${1}..."))
	}
	return p, nil
}

// secret matches a cluster key or a login token that was pasted into the policy by mistake. Errors quote the file,
// and every application can read them in the status.
var secret = regexp.MustCompile(`(rlk1:|rlt_)[\w-]{20,}`)

// openRules reads the policy. It waits up to namesTimeout for the lookup of its users and groups.
// It logs no remarks: see Options.Remarks.
func openRules(o Options, clock func() time.Duration) (*rules, error) {
	p, content, err := readPolicy(o.PolicyFile)
	if err != nil {
		return nil, err
	}
	r := &rules{path: o.PolicyFile, host: o.Name, log: o.Log, clock: clock, known: content, told: func() {}, refusedChanges: make(chan refusedChange, 1)}
	r.denials = newDenials(o.Log)
	changes := make(chan struct{})
	r.changes.Store(&changes)
	if err := r.replace(context.Background(), p); err != nil {
		return nil, err
	}
	r.logged = r.now.Load().Remarks()
	r.counts = policy.NewCounts(r.now.Load())
	return r, nil
}

// use makes p the active policy, or returns why p is invalid. If p is nil, it only looks up the active
// policy's users again.
func (r *rules) use(ctx context.Context, p *policy.Policy) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p != nil {
		if err := r.replace(ctx, p); err != nil {
			return err
		}
	} else if !r.refresh(ctx) {
		return nil
	}
	r.counts.Use(r.now.Load())
	next := make(chan struct{})
	close(*r.changes.Swap(&next))
	r.told()
	// The remarks come last, because comparing thousands of rules with each other takes a while.
	if remarks := r.now.Load().Remarks(); !slices.Equal(remarks, r.logged) {
		r.logged = remarks
		for _, remark := range remarks {
			r.log.Warn("possible mistake in the policy", "reason", remark)
		}
	}
	return nil
}

// replace looks up the users of p, and makes p the active policy unless it is invalid with their ids. The
// caller holds mu.
func (r *rules) replace(ctx context.Context, p *policy.Policy) error {
	ids, silent := r.lookUp(ctx, p.Names())
	p = p.WithIDs(ids)
	if err := p.Check(); err != nil {
		return err
	}
	r.ids, r.silent = ids, silent
	r.now.Store(p)
	return nil
}

// refresh looks up the active policy's users again, and reports whether an id has changed. The caller holds mu.
func (r *rules) refresh(ctx context.Context) (changed bool) {
	p, before := r.now.Load(), r.ids
	r.ids, r.silent = r.lookUp(ctx, p.Names())
	r.now.Store(p.WithIDs(r.ids))
	return !maps.Equal(before, r.ids)
}

// lookUp resolves user and group names to ids. If a lookup fails, the previous id is kept. silent is true
// if a name has neither. The caller holds mu.
func (r *rules) lookUp(ctx context.Context, names []policy.Name) (ids map[policy.Name]policy.ID, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	ids = make(map[policy.Name]policy.ID, len(names))
	var found sync.Mutex // guards ids
	var all sync.WaitGroup
	places := make(chan struct{}, namesAtOnce)
	for _, name := range names {
		old, had := r.ids[name]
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

// run reloads the policy file and refreshes user and group ids until ctx ends.
func (r *rules) run(ctx context.Context) error {
	var names sync.WaitGroup
	defer names.Wait()
	names.Go(func() { r.followNames(ctx) })
	filewatch.Run(ctx, r.known, func(content []string, err error) { r.changed(ctx, content, err) }, r.path)
	return nil
}

func (r *rules) followNames(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(r.pause()):
			_ = r.use(ctx, nil) // only a new policy can be invalid
		}
	}
}

func (r *rules) pause() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.silent {
		return namesRetry
	}
	return namesInterval
}

// changed applies the file's new content. If it is invalid, the old policy stays.
func (r *rules) changed(ctx context.Context, content []string, err error) {
	p, err := parsePolicy(r.path, content, err)
	if err == nil {
		err = r.use(ctx, p)
	}
	r.failure.Store(&err)
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			r.log.Error("invalid policy file: keeping the previous policy", "reason", line)
		}
		return
	}
	r.log.Info("reloaded the policy", "file", r.path)
}

// reloadError says why the newest file was not loaded, or returns nil. A start would fail with the same error.
func (r *rules) reloadError() error {
	if err := r.failure.Load(); err != nil {
		return *err
	}
	return nil
}
