package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/released"
)

// locks has one lock of each kind. Add one when a release can store something new.
var locks = []raftlock.PlainAcquire{
	{Lock: "kept", Owner: "keeper", Metadata: map[string]string{"why": "fixture"}},
	{Lock: "späte schicht/nacht 1", Owner: "keeper"},
	{Lock: "read", Owner: "r1", Shared: true},
	{Lock: "read", Owner: "r2", Shared: true},
	{Lock: "gpu", Owner: "g1", Permits: 3},
	{Lock: "gpu", Owner: "g2", Permits: 3},
	{Lock: "nightly", Owner: "job", HoldAtLeast: 8000 * time.Hour},
	{Lock: "tenants/shop:a", Owner: "keeper"},
}

// recordData lets an agent of the release store locks, and saves a backup. It then takes one more lock and
// kills the agent, so that the data directory has entries in its journal.
func recordData(r released.Release) error {
	bin, err := r.Build(root)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "rl") // short: socket paths have a length limit
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	dev := filepath.Join(work, "dev")
	agent, err := devagent.Spawn(exec.Command(filepath.Join(bin, "raftlock-sidecar"), "--dev", "--dev-dir", dev))
	if err != nil {
		return err
	}
	defer agent.Kill()
	client, err := raftlock.NewClient(raftlock.WithSocket(filepath.Join(dev, "raftlock.sock")))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	if err := take(ctx, client, filepath.Join(r.Dir(root), "backup.json"), locks...); err != nil {
		return err
	}
	backup := filepath.Join(r.Dir(root), "backup.snap")
	if _, err := run(filepath.Join(bin, "raftlock"), "snapshot", "save", backup, "--admin-socket", filepath.Join(dev, "admin.sock")); err != nil {
		return err
	}
	name := filepath.Join(r.Dir(root), "one-agent-killed")
	if err := take(ctx, client, name+".json", raftlock.PlainAcquire{Lock: "in-journal", Owner: "keeper"}); err != nil {
		return err
	}
	agent.Kill()
	_, err = run("tar", "--create", "--gzip", "--file", name+".tar.gz", "--directory", work, "--exclude", "*.sock", "--owner=0", "--group=0", "--numeric-owner", "dev")
	return errors.Join(err, os.Chmod(backup, 0o644))
}

// take acquires locks, and then writes all that the agent has into a file. It releases those with a
// minimum time, so that they are kept.
func take(ctx context.Context, client *raftlock.Client, file string, locks ...raftlock.PlainAcquire) error {
	for _, l := range locks {
		l.TTL = 24 * time.Hour
		held, err := client.Acquire(ctx, l)
		if err == nil && l.HoldAtLeast > 0 {
			_, err = client.Release(ctx, raftlock.PlainRelease{Lock: l.Lock, Owner: l.Owner, Token: held.Token})
		}
		if err != nil {
			return err
		}
	}
	page, err := client.List(ctx, raftlock.Filter{}, raftlock.WithPeople())
	if err != nil {
		return err
	}
	var all []released.Lock
	for _, info := range page.Locks {
		all = append(all, released.LockOf(info))
	}
	text, err := json.MarshalIndent(all, "", "\t")
	return errors.Join(err, os.WriteFile(file, append(text, '\n'), 0o644))
}
