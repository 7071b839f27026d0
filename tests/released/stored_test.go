package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

// bin is the directory with today's programs.
var bin string

func TestMain(m *testing.M) {
	os.Exit(devagent.Main(m, root, &bin))
}

// startWithin is how long an agent may take until it has a leader.
const startWithin = time.Minute

// kept and night are locks in the archives. Every archive has kept.
func kept(token uint64) raftlock.LockInfo {
	return raftlock.LockInfo{Name: "kept", Owner: "keeper", Token: token, Metadata: map[string]string{"why": "fixture"}}
}

func night(token uint64) raftlock.LockInfo {
	return raftlock.LockInfo{Name: "späte schicht/nacht 1", Owner: "keeper", Token: token}
}

// backedUp has the locks of the backup that 1f140e07 saved.
var backedUp = []raftlock.LockInfo{
	kept(1), night(2),
	{Name: "read", Owner: "r2", Token: 3, Shared: true, HeldBy: []raftlock.Holder{{Owner: "r2", Token: 3}, {Owner: "r1", Token: 3}}},
	{Name: "gpu", Owner: "g1", Token: 4, HeldBy: []raftlock.Holder{{Owner: "g1", Token: 4}, {Owner: "g2", Token: 5}}},
	{
		Name: "nightly", Owner: "uid:0@vm", Token: 6, Kept: 22 * time.Hour,
		Metadata: map[string]string{"command": "sh", "pid": "22202", "started": "2026-12-26T01:51:58Z", "user": "root"},
	},
}

// backedUpWithTicks has the locks of the backup that 44f275b2 saved.
var backedUpWithTicks = append(slices.Clone(backedUp[:4]),
	raftlock.LockInfo{
		Name: "nightly", Owner: "uid:0@vm", Token: 6, Kept: 22 * time.Hour,
		Metadata: map[string]string{"command": "sh", "pid": "13574", "started": "2026-12-26T13:10:45Z", "user": "root"},
	},
	raftlock.LockInfo{Name: "tenants/shop:a", Owner: "keeper", Token: 7},
)

// The locks of the backups that cc8e7cf0 and 364d5165 saved.
var (
	backedUpBy4 = backedUpForLong("18923", "2026-12-27T13:32:41Z")
	backedUpBy5 = backedUpForLong("2626", "2026-12-29T00:03:56Z")
)

func backedUpForLong(pid, started string) []raftlock.LockInfo {
	return append(slices.Clone(backedUp[:4]),
		raftlock.LockInfo{
			Name: "nightly", Owner: "uid:0@vm", Token: 6, Kept: 7999 * time.Hour,
			Metadata: map[string]string{"command": "true", "pid": pid, "started": started, "user": "root"},
		},
		raftlock.LockInfo{Name: "tenants/shop:a", Owner: "keeper", Token: 7},
	)
}

// A backup that a released version saved can be restored, with all its locks.
func TestBackupIsRestored(t *testing.T) {
	t.Parallel()
	t.Run("1f140e07", func(t *testing.T) { checkRestored(t, "testdata/1f140e07/backup.snap", backedUp) })
	t.Run("44f275b2", func(t *testing.T) { checkRestored(t, "testdata/44f275b2/backup.snap", backedUpWithTicks) })
	t.Run("cc8e7cf0", func(t *testing.T) { checkRestored(t, "testdata/cc8e7cf0/backup.snap", backedUpBy4) })
	t.Run("364d5165", func(t *testing.T) { checkRestored(t, "testdata/364d5165/backup.snap", backedUpBy5) })
}

func checkRestored(t *testing.T, backup string, locks []raftlock.LockInfo) {
	dir, err := os.MkdirTemp("", "rl") // short: a socket's path has a bound
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	// The restore ends the agent, and waits until it has been started again.
	agent := `"$0" --dev --dev-dir "$1"; exec "$0" --dev --dev-dir "$1"`
	devagent.Run(t, exec.Command("sh", "-c", agent, filepath.Join(bin, "raftlock-sidecar"), dir))
	socket := filepath.Join(dir, "raftlock.sock")
	checkStored(t, socket, nil, "forgotten")
	restore := exec.Command(filepath.Join(bin, "raftlock"), "snapshot", "restore", backup,
		"--yes", "--now", "--admin-socket", filepath.Join(dir, "admin.sock"))
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	checkStored(t, socket, locks, "new")
}

// Data that a released version stored can be opened, with all its locks, and tokens go
// on rising. The data is opened twice, because the first start of today's agent may
// change files.
func TestStoredDataOpens(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		archive string
		locks   []raftlock.LockInfo
		// args is the command that starts all agents. The directory with their data is
		// appended to it. socket is a file in that directory.
		args   []string
		socket string
	}{
		{
			"46062b7/one-agent", []raftlock.LockInfo{kept(4), night(5)},
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
		{
			"46062b7/one-agent-with-snapshot",
			[]raftlock.LockInfo{{Name: "after-snapshot", Owner: "keeper", Token: 4195}, kept(4193), night(4194)},
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
		{
			"46062b7/three-voters", []raftlock.LockInfo{kept(6)},
			[]string{"raftlock", "demo", "--voters", "3", "--forwarders", "1", "--dir"}, "f1.sock",
		},
		{
			"1f140e07/one-agent-killed", append(slices.Clone(backedUp), raftlock.LockInfo{Name: "in-journal", Owner: "keeper", Token: 7}),
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
		{
			"44f275b2/one-agent-killed", append(slices.Clone(backedUpWithTicks), raftlock.LockInfo{Name: "in-journal", Owner: "keeper", Token: 8}),
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
		{
			"cc8e7cf0/one-agent-killed", append(slices.Clone(backedUpBy4), raftlock.LockInfo{Name: "in-journal", Owner: "keeper", Token: 8}),
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
		{
			"364d5165/one-agent-killed", append(slices.Clone(backedUpBy5), raftlock.LockInfo{Name: "in-journal", Owner: "keeper", Token: 8}),
			[]string{"raftlock-sidecar", "--dev", "--dev-dir"}, "raftlock.sock",
		},
	} {
		t.Run(c.archive, func(t *testing.T) {
			oneAtATime(t)
			dir := unpack(t, c.archive)
			locks := c.locks
			for _, name := range []string{"new 1", "new 2"} {
				args := append(slices.Clone(c.args), dir)
				stop := devagent.Run(t, exec.Command(filepath.Join(bin, args[0]), args[1:]...))
				taken := checkStored(t, filepath.Join(dir, c.socket), locks, name)
				stop()
				locks = append(slices.Clone(locks), taken)
			}
		})
	}
}

// checkStored compares all locks of an agent with want, and then acquires one more.
func checkStored(t *testing.T, socket string, want []raftlock.LockInfo, name string) raftlock.LockInfo {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startWithin)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithSocket(socket))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	page, err := client.List(ctx, raftlock.Filter{}, raftlock.WithPeople())
	if err != nil {
		t.Fatal(err)
	}
	sameHolder := func(a, b raftlock.Holder) bool { return a.Owner == b.Owner && a.Token == b.Token }
	same := func(got, want raftlock.LockInfo) bool {
		return got.Name == want.Name && got.Owner == want.Owner && got.Token == want.Token && maps.Equal(got.Metadata, want.Metadata) &&
			got.Shared == want.Shared && got.Kept >= want.Kept && (want.HeldBy == nil || slices.EqualFunc(got.HeldBy, want.HeldBy, sameHolder))
	}
	byName := func(a, b raftlock.LockInfo) int { return cmp.Compare(a.Name, b.Name) }
	if want = slices.SortedFunc(slices.Values(want), byName); !slices.EqualFunc(page.Locks, want, same) {
		t.Fatalf("before %q was taken the agent has\n%+v\nand not\n%+v", name, page.Locks, want)
	}
	taken, err := client.Acquire(ctx, raftlock.PlainAcquire{Lock: name, Owner: "later", TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for _, old := range want {
		if taken.Token <= old.Token {
			t.Errorf("%q has token %d, and %q was granted before with %d", name, taken.Token, old.Name, old.Token)
		}
	}
	return raftlock.LockInfo{Name: name, Owner: "later", Token: taken.Token}
}

// oneAtATime waits until no other test on this host uses stored clusters. Their agents
// have fixed addresses, which are in their data. The lock is on the temporary directory
// itself, because users cannot open each other's files in it.
func oneAtATime(t *testing.T) {
	t.Helper()
	folder, err := os.Open(os.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = folder.Close() })
	if err := unix.Flock(int(folder.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// unpack unpacks an archive of testdata, and returns the directory that was in it.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	to, err := os.MkdirTemp("", "rl") // short: a socket's path has a bound
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(to) })
	if err := devagent.Unpack(filepath.Join("testdata", archive+".tar.gz"), to); err != nil {
		t.Fatal(err)
	}
	folders, err := os.ReadDir(to)
	if err != nil || len(folders) != 1 {
		t.Fatalf("%s has not one folder but %v: %v", archive, folders, err)
	}
	return filepath.Join(to, folders[0].Name())
}

// The data that a released version stored gets a journal for new entries as soon as the upgrade
// is finished. If the agent is killed after that, nothing is lost.
func TestStoredDataGetsAJournal(t *testing.T) {
	needs.Long(t)
	oneAtATime(t)
	dir := unpack(t, "46062b7/one-agent-with-snapshot")
	socket, locks := filepath.Join(dir, "raftlock.sock"), []raftlock.LockInfo{
		{Name: "after-snapshot", Owner: "keeper", Token: 4195}, kept(4193), night(4194),
	}
	for i := range 3 {
		agent := exec.Command(filepath.Join(bin, "raftlock-sidecar"), "--dev", "--dev-dir", dir)
		ended := devagent.Run(t, agent)
		locks = append(locks, checkStored(t, socket, locks, fmt.Sprint("before ", i)))
		if i == 0 {
			upgraded := false
			for deadline := time.Now().Add(startWithin); !upgraded; { // the leader has to hear from the agent first
				finish := exec.Command(filepath.Join(bin, "raftlock"), "admin", "finish-upgrade", "--yes", "--admin-socket", filepath.Join(dir, "admin.sock"))
				out, err := finish.CombinedOutput()
				if upgraded = err == nil; !upgraded && time.Now().After(deadline) {
					t.Fatalf("finish the upgrade: %v\n%s", err, out)
				}
			}
		}
		for deadline := time.Now().Add(startWithin); ; {
			_, err := os.Stat(filepath.Join(dir, "data", "raft", "journal"))
			if err == nil {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("no journal: %v", err)
			}
			if out, err := exec.Command(filepath.Join(bin, "raftlock"), "get", "kept", "--socket", socket).CombinedOutput(); err != nil {
				t.Fatalf("wait for the journal: %v\n%s", err, out)
			}
		}
		for range 3 {
			locks = append(locks, checkStored(t, socket, locks, fmt.Sprint("after ", len(locks))))
		}
		if err := agent.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		ended()
	}
}
