package consensus

import (
	"io"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// preVoting is what a node needs of a transport.
type preVoting interface {
	raft.Transport
	raft.WithPreVote
}

// busyTransport can answer heartbeats while Raft waits for the disk. *hraft.Transport implements it.
type busyTransport interface{ SetBusyAnswer(hraft.BusyAnswer) }

// transport wraps the Raft transport with these rules: a leader that has stepped down sends nothing
// (giveup.go), a server without a vote gets some entries only after their commit (nonvoter.go), and
// votes are checked (election.go).
type transport struct {
	preVoting
	node *Node
}

// AppendEntries sends heartbeats and entries of the log, as the leader of a term.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if !t.node.awaitCommit(id, q) || t.node.mustBeSilent(q.Term) {
		return ErrClosed
	}
	t.node.contacts.sends(id, q)
	defer t.node.contacts.ended(q)
	err := t.preVoting.AppendEntries(id, to, q, a)
	if err == nil && !hraft.IsBusyAnswer(a) { // a follower whose disk hangs must not look well
		t.node.contacts.answered(id, q, a)
	}
	return err
}

// InstallSnapshot sends a snapshot, and notes its progress. The follower answers no heartbeat meanwhile,
// which can take minutes on a narrow link. It must not be replaced as if it were gone.
func (t transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.preVoting.InstallSnapshot(id, to, q, a, progressReader{data, func() { t.node.contacts.receives(id, q.Term) }})
}

type progressReader struct {
	io.Reader
	progress func()
}

func (r progressReader) Read(p []byte) (int, error) {
	r.progress()
	return r.Reader.Read(p)
}

// Close closes the inner transport, if that can be closed.
func (t transport) Close() error {
	if c, ok := t.preVoting.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}
