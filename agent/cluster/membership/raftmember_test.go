package membership

import (
	"bytes"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// restarted returns the agent of a store after a restart.
func restarted(t *testing.T, m *memory) *Bootstrap {
	t.Helper()
	return mustNew(t, m.config())
}

// The leader makes an agent a member of Raft, removes it, and makes it a member again. After a
// restart the agent knows what it was last.
func TestMemberOfRaftAfterTheFirstStart(t *testing.T) {
	m := newMemory()
	b := restarted(t, m)
	if !b.joinCluster("c") {
		t.Fatal("it joins no cluster")
	}
	members := []Member{{Name: "one", ServerID: "s1", Address: "a1"}, {Name: "two", ServerID: "s2", Address: "a2"}}
	for range 2 {
		if err := restarted(t, m).JoinRaft(1, members, 5); err != nil {
			t.Fatal(err)
		}
		b = restarted(t, m)
		if d, _ := decision(b.rec); d.Kind != Start || !d.Added || len(d.Members) != 2 || d.Members[1].Address != "a2" {
			t.Errorf("a member: %+v", d)
		}
		if v := b.FirstVoters(); v != 5 {
			t.Errorf("if it leads, it takes the cluster for one of %d voters", v)
		}
		if err := b.LeaveRaft(); err != nil {
			t.Fatal(err)
		}
		if d, _ := decision(restarted(t, m).rec); d.Kind != Follow || d.ClusterID != "c" {
			t.Errorf("removed: %+v", d)
		}
	}
}

// The mark for a cluster version only rises. An older program forgets which programs have used
// the directory, and that counts as the oldest one.
func TestMarks(t *testing.T) {
	m := newMemory()
	b := restarted(t, m)
	if !b.joinCluster("c") {
		t.Fatal("it joins no cluster")
	}
	for _, version := range []uint32{command.VersionNewest, 1} {
		if err := b.Mark(version); err != nil {
			t.Fatal(err)
		}
		if b = restarted(t, m); b.Marked() != command.VersionNewest || b.VersionFirst() != command.VersionNewest {
			t.Errorf("marked for %d, first used by a program that knows %d", b.Marked(), b.VersionFirst())
		}
	}
	data, err := m.Load(recordKey)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Save(recordKey, bytes.Replace(data, []byte(`"version_first"`), []byte(`"unknown"`), 1)); err != nil {
		t.Fatal(err)
	}
	if v := restarted(t, m).VersionFirst(); v != 0 {
		t.Errorf("after an older program: %d", v)
	}
}

// A new identity does not forget that an older program has used the host.
func TestBecomeKeepsTheFirstVersion(t *testing.T) {
	m := newMemory()
	if v, err := VersionFirstOf(m); v != 0 || err != nil {
		t.Errorf("without a record: %d, %v", v, err)
	}
	if err := Become(m, Identity{ServerID: "s", ClusterID: "c", VersionFirst: 2}); err != nil {
		t.Fatal(err)
	}
	if got, err := VersionFirstOf(m); got != 2 || err != nil {
		t.Errorf("first version %d, %v, want 2", got, err)
	}
}
