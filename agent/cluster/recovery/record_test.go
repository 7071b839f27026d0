package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errDead = errors.New("the process was killed")

// folder is a data directory. After some changes it is as if its process had been killed.
type folder struct {
	path string
	left int // how many changes are made before that; negative: no end
}

func (d *folder) step() error {
	if d.left == 0 {
		return errDead
	}
	d.left--
	return nil
}

func (d *folder) Load(key string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(d.path, key))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

func (d *folder) Save(key string, value []byte) error {
	if err := d.step(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(d.path, key), value, 0o600)
}

func (d *folder) Move(from, to string) error {
	if _, err := os.Stat(filepath.Join(d.path, from)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := d.step(); err != nil {
		return err
	}
	err := os.MkdirAll(filepath.Dir(filepath.Join(d.path, to)), 0o700)
	return errors.Join(err, os.Rename(filepath.Join(d.path, from), filepath.Join(d.path, to)))
}

func (d *folder) NewRaft(name string) (*hraft.Stores, error) {
	if err := d.step(); err != nil {
		return nil, err
	}
	path := filepath.Join(d.path, name)
	if err := os.RemoveAll(path); err != nil {
		return nil, err
	}
	return hraft.OpenStores(path, slog.New(slog.DiscardHandler))
}

// voterOf makes the data directory of a voter, with a state that has only a cluster id.
func voterOf(t *testing.T, cluster, server string) *folder {
	t.Helper()
	d := &folder{path: t.TempDir(), left: -1}
	stores, err := d.NewRaft(RaftDir)
	if err != nil {
		t.Fatal(err)
	}
	err = stores.Begin("s", "s:1", 2, fsm.New().View().Reborn(cluster, 1, fsm.Known{}, 1).Snapshot)
	if err = errors.Join(err, stores.Close(), d.Save(MemberFile, []byte("yes")),
		membership.Become(d, membership.Identity{ServerID: server, ClusterID: cluster, Member: true})); err != nil {
		t.Fatal(err)
	}
	return d
}

// belongs returns the cluster of a data directory. It fails the test if one part of the
// directory belongs to another cluster, or to another server, than the rest.
func belongs(t *testing.T, path string, member bool) (cluster, server string) {
	t.Helper()
	d := &folder{path: path, left: -1}
	server, err := membership.LoadServerID(d, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cfg := membership.DefaultConfig()
	cfg.Name, cfg.Address, cfg.ServerID, cfg.Store = "a", "a:1", server, d
	cfg.View, cfg.Ask, cfg.Log, cfg.Rand = alone{}, alone{}, slog.New(slog.DiscardHandler), rand.Reader
	b, err := membership.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	decided, err := b.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	mark, _ := d.Load(MemberFile)
	_, missing := os.Stat(filepath.Join(path, RaftDir))
	if runs := decided.Kind == membership.Start; runs != member || runs != (mark != nil) || runs != (missing == nil) {
		t.Fatalf("it is to run Raft: %t; its record says %v, its mark %q, its folder %v", member, decided.Kind, mark, missing)
	}
	if !member {
		return decided.ClusterID, server
	}
	stores, err := hraft.OpenStores(filepath.Join(path, RaftDir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	kept, err := stores.Snapshots.List()
	if err != nil || len(kept) != 1 {
		t.Fatalf("%d snapshots: %v", len(kept), err)
	}
	_, content, err := stores.Snapshots.Open(kept[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	state, err := fsm.Restore(content)
	if err = errors.Join(err, content.Close()); err != nil || state.ClusterID() != decided.ClusterID {
		t.Fatalf("the record is of cluster %s, and the state of %s: %v", decided.ClusterID, state.ClusterID(), err)
	}
	return decided.ClusterID, server
}

// TestChangeThatIsCutOff kills an agent after each single change that a recovery makes on
// its disk, and starts it again. Then the agent belongs to the old cluster or to the new
// one, with all its files, and the old files are complete too.
func TestChangeThatIsCutOff(t *testing.T) {
	for name, member := range map[string]bool{"recovers": true, "follows": false} {
		t.Run(name, func(t *testing.T) {
			decided := false
			for steps := 0; ; steps++ {
				d := voterOf(t, "old", oldServer)
				d.left = steps
				r := recoveryOn(t, d)
				var child string
				var err error
				if member {
					var made *Result
					if made, err = r.change(t.Context(), &Report{ClusterID: "old", Voters: 5}, fsm.New()); err == nil {
						child = made.ClusterID
					}
				} else {
					child, err = "old-1-5a5a5a5a", r.follow("old", "old-1-5a5a5a5a", false, false)
				}
				if err == nil {
					err = Finish(d)
				}
				again := *d
				again.left = -1
				if err := Finish(&again); err != nil {
					t.Fatalf("the start after %d changes: %v", steps, err)
				}
				saved, loadErr := load(&again)
				if loadErr != nil || saved.Next != nil {
					t.Fatalf("after %d changes and a start, the journal has %v: %v", steps, saved.Next, loadErr)
				}
				oldFiles := filepath.Join(d.path, "old-old")
				if _, err := os.Stat(oldFiles); err != nil { // killed before it was decided
					if cluster, server := belongs(t, d.path, true); decided || cluster != "old" || server != oldServer {
						t.Fatalf("after %d changes: cluster %s, server %s; decided before: %t", steps, cluster, server, decided)
					}
					continue
				}
				decided = true
				if cluster, server := belongs(t, d.path, member); child != "" && cluster != child || cluster == "old" || server == oldServer {
					t.Fatalf("after %d changes: cluster %s, server %s", steps, cluster, server)
				}
				if cluster, server := belongs(t, oldFiles, true); cluster != "old" || server != oldServer {
					t.Fatalf("after %d changes, the old files are of cluster %s, server %s", steps, cluster, server)
				}
				if err == nil {
					if steps < 8 {
						t.Fatalf("only %d changes were made", steps)
					}
					return
				}
				if !errors.Is(err, errDead) {
					t.Fatal(err)
				}
			}
		})
	}
}

const oldServer = "0123456789abcdef0123456789abcdef"

// recoveryOn returns a Recovery of an agent that is alone and has no leader.
func recoveryOn(t *testing.T, d Disk) *Recovery {
	t.Helper()
	r, err := New(Config{
		Remembered: func() []string { return nil },
		Self:       membership.Self{Name: "a", Address: "a:1", ServerID: oldServer}, Expect: 5,
		ClusterID: func() string { return "old" }, Reached: func() bool { return false }, LeaseLeft: func() time.Duration { return 0 },
		Network: alone{}, Gossip: alone{}, Raft: alone{}, Disk: d,
		Clock: func() time.Duration { return 0 }, Wall: time.Now, Rand: rand.Reader,
		Stop: func(error) {}, Replaced: func(bool) {}, LeaseRuns: func() bool { return false }, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// alone is the world of an agent that sees no other one.
type alone struct{}

func (alone) Members() []membership.Member  { return nil }
func (alone) Changed() <-chan struct{}      { return nil }
func (alone) Address(string) (string, bool) { return "", false }
func (alone) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return nil, errors.New("nobody is there")
}
func (alone) Node() *consensus.Node            { return nil }
func (alone) Start(string) error               { return nil }
func (alone) StoredState() (*fsm.State, error) { return fsm.New(), nil }
func (alone) Outrank()                         {}
func (alone) Stop() error                      { return nil }
func (alone) Servers() []consensus.Server      { return nil }
func (alone) Term() *linkpb.TermAnswer         { return &linkpb.TermAnswer{} }
