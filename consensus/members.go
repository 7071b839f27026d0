package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// Server is a member of the Raft configuration.
type Server struct {
	ID      ServerID
	Address string
	// Voter says whether the server counts for quorums. A server that does not is a
	// standby.
	Voter bool
}

func hasVoter(servers []Server, id ServerID) bool {
	return slices.ContainsFunc(servers, func(s Server) bool { return s.ID == id && s.Voter })
}

// Bootstrap makes this replica the first of a new cluster with exactly these members. The
// stores must be empty. Otherwise the error is raft.ErrCantBootstrap.
func (n *Node) Bootstrap(servers []Server) error {
	var c raft.Configuration
	for _, s := range servers {
		c.Servers = append(c.Servers, raft.Server{ID: s.ID, Address: raft.ServerAddress(s.Address), Suffrage: suffrage(s.Voter)})
	}
	return n.await(context.Background(), "bootstrap", n.cfg.ServerID, func() raft.Future { return n.raft.BootstrapCluster(c) })
}

func suffrage(voter bool) raft.ServerSuffrage {
	if voter {
		return raft.Voter
	}
	return raft.Nonvoter
}

// Servers returns the members in the latest configuration in this replica's log, whether
// it is committed or not.
func (n *Node) Servers() ([]Server, error) {
	f := n.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, fmt.Errorf("read the Raft configuration: %w", err)
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		out = append(out, Server{ID: s.ID, Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return out, nil
}

// Configuration is a copy of Raft's member list, for making one change by compare-and-swap: raft
// refuses the change if the list has changed since it was read. Read a new one for each change.
type Configuration struct {
	Servers []Server

	leadership *Leadership
	index      uint64 // the index of the log entry that has the list
}

// Configuration returns the member list for the next change. If the list's log index is unknown, as
// in a new leadership, it first rewrites the list unchanged, because the library returns that index
// only to the writer. This also invalidates changes prepared in an earlier leadership.
//
// This method and those of Configuration block until they are done, ctx ends or ApplyTimeout
// passes. After ErrUnknown the change may still happen.
func (l *Leadership) Configuration(ctx context.Context) (*Configuration, error) {
	// Read the index before the list. If the list changes in between, the index is stale and raft
	// safely refuses the next change.
	index := l.configured.Load()
	servers, err := l.node.Servers()
	if err != nil {
		return nil, err
	}
	if index != 0 {
		return &Configuration{servers, l, index}, nil
	}
	self := slices.IndexFunc(servers, func(s Server) bool { return s.ID == l.node.cfg.ServerID })
	if self < 0 {
		return nil, ErrNotLeading // this server was removed, and is about to notice
	}
	if err := (&Configuration{leadership: l}).AddNonvoter(ctx, servers[self].ID, servers[self].Address); err != nil {
		return nil, err
	}
	index = l.configured.Load()
	if servers, err = l.node.Servers(); err != nil {
		return nil, err
	}
	return &Configuration{servers, l, index}, nil
}

// AddNonvoter adds a standby, or changes the address of a member. It does not turn a
// voter into a standby.
func (c *Configuration) AddNonvoter(ctx context.Context, id ServerID, addr string) error {
	err := c.change(ctx, "add non-voter", id, func(r *hraft.Raft, limit time.Duration) raft.IndexFuture {
		return r.AddNonvoter(id, raft.ServerAddress(addr), c.index, limit)
	})
	if err == nil {
		c.leadership.node.contacts.joined(id)
	}
	return err
}

// AddVoter makes a standby a voter at once. raft does not check whether the server exists,
// or whether it has caught up with the log. The caller must check both before.
func (c *Configuration) AddVoter(ctx context.Context, id ServerID, addr string) error {
	return c.change(ctx, "add voter", id, func(r *hraft.Raft, limit time.Duration) raft.IndexFuture {
		return r.AddVoter(id, raft.ServerAddress(addr), c.index, limit)
	})
}

// Remove removes a server. If the leader removes itself, it stops leading as soon as that is
// committed, and the others have to elect a leader. Transfer avoids that failover.
func (c *Configuration) Remove(ctx context.Context, id ServerID) error {
	return c.change(ctx, "remove", id, func(r *hraft.Raft, limit time.Duration) raft.IndexFuture {
		return r.RemoveServer(id, c.index, limit)
	})
}

// change applies one membership change. raft blocks it while an earlier change is uncommitted. The
// enqueue timeout is shorter than an election, so a blocked change cannot take effect in a later
// term.
func (c *Configuration) change(ctx context.Context, what string, id ServerID, do func(r *hraft.Raft, limit time.Duration) raft.IndexFuture) error {
	l, n := c.leadership, c.leadership.node
	if !n.leads(l.term) {
		return fmt.Errorf("%s %s: %w", what, id, ErrNotLeading)
	}
	var f raft.IndexFuture // set if the change is done
	err := n.await(ctx, what, id, func() raft.Future {
		f = do(n.raft, n.cfg.HeartbeatTimeout/2)
		return f
	})
	if err != nil {
		l.configured.Store(0) // the list may or may not have changed
		return err
	}
	l.configured.Store(f.Index())
	return nil
}

// Transfer hands the leadership to a voter, as Node.Transfer does. It first lets the entries in flight
// commit, and holds back the next: on a slow disk, one entry alone would use up the time that
// raft allows for a transfer.
func (l *Leadership) Transfer(ctx context.Context, to Server) error {
	l.transfers.Add(1)
	defer l.transfers.Add(-1)
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-l.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.ctx.Err() != nil || !l.node.leads(l.term) {
		return ErrNotLeading
	}
	if err := l.awaitCaughtUp(ctx, to.ID); err != nil {
		return fmt.Errorf("transfer leadership %s: %w", to.ID, err)
	}
	err := l.node.Transfer(ctx, to.ID, to.Address)
	if err != nil && l.node.raft.Failed() == nil && !l.node.leads(l.term) {
		return nil // raft answers only after this server's disk has the new term
	}
	return err
}

// catchUpPause is how often a transfer looks whether its voter has caught up.
const catchUpPause = 2 * time.Millisecond

// awaitCaughtUp waits until a voter has the whole log. raft would send the rest itself, but it gives up
// if a pipeline ends meanwhile, and its time limit ignores the distance. Commits wait too, so the limit
// here allows only for repeating the appends of one pipeline.
func (l *Leadership) awaitCaughtUp(ctx context.Context, id ServerID) error {
	n := l.node
	late := time.After(n.cfg.ElectionTimeout + hraft.AppendsMax*n.tripTo(id))
	for last := n.LastIndex(); l.Contact(id).Has < last; {
		select {
		case <-time.After(catchUpPause):
		case <-late:
			return fmt.Errorf("the voter has not caught up in time: it has %d of %d log entries", l.Contact(id).Has, last)
		case <-l.Done():
			return ErrNotLeading
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Transfer hands the leadership to the given voter, or to the most up-to-date one if id is empty.
// Proposals wait during the transfer. If it succeeds, they fail with ErrNotLeading or ErrUnknown.
//
// A second transfer to an unreachable server makes raft refuse all entries until that server is back
// (hashicorp/raft#696), which stops this node with hraft.ErrTransferStuck.
func (n *Node) Transfer(ctx context.Context, id ServerID, addr string) error {
	return n.await(ctx, "transfer leadership", id, func() raft.Future {
		if id == "" {
			return n.raft.LeadershipTransfer()
		}
		return n.raft.LeadershipTransferToServer(id, raft.ServerAddress(addr))
	})
}

// await calls do and waits for its future. A future may never resolve, so await also returns when
// ctx ends, ApplyTimeout passes or the node closes. what and id prefix the error.
func (n *Node) await(ctx context.Context, what string, id ServerID, do func() raft.Future) error {
	err := n.awaitAnswer(ctx, do)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		err = ErrNotLeading
	case errors.Is(err, raft.ErrLeadershipLost):
		err = ErrUnknown
	}
	return fmt.Errorf("%s %s: %w", what, id, err)
}

func (n *Node) awaitAnswer(ctx context.Context, do func() raft.Future) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ApplyTimeout)
	defer cancel()
	answer := make(chan error, 1)
	stop := make(chan struct{})
	defer close(stop)
	if !n.spawn(func() {
		answer <- hraft.Wait(do(), stop)
	}) {
		return ErrClosed
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ErrUnknown
	case <-n.closing:
		return ErrClosed
	}
}
