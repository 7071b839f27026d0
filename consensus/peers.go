package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// Each voter regularly asks the others a question. Raft sends nothing between followers, so their distance,
// or a broken path, would otherwise show only at the next election.

const (
	// nearEvery and farEvery say how often a voter is asked. A far one soon gets new connections after
	// its restart.
	nearEvery = 2 * time.Second
	farEvery  = time.Second
	// peerTimeout limits a question. It allows for a new connection between continents.
	peerTimeout = 2 * time.Second
)

// Peer is what a voter knows about the path to another voter.
type Peer struct {
	// RoundTrip is the time of the fastest of its latest answers. It is 0 if the voter is near, or has
	// never answered.
	RoundTrip time.Duration
	// Answered is true if it has answered at its current address since this node started.
	Answered bool
	// Missed counts the periods of peerTimeout in which it was asked in vain, since its last answer.
	Missed int
}

// peers has the other voters, if this server is one.
type peers struct {
	mu    sync.Mutex // guards known, and each Peer in it
	known map[ServerID]*peer
}

type peer struct {
	Peer
	server   Server
	distance distance
	stop     context.CancelFunc // ends watchPeer
}

// farTransport is a transport that has connections. *hraft.Transport implements it.
type farTransport interface {
	SetSender(hraft.Sender)
	KeepSpares(raft.ServerID, raft.ServerAddress)
	WatchQuestion(raft.ServerID, raft.ServerAddress) (ended func())
}

// Peer returns the zero value unless both this server and the other are voters.
func (n *Node) Peer(id ServerID) Peer {
	n.peers.mu.Lock()
	defer n.peers.mu.Unlock()
	if p := n.peers.known[id]; p != nil {
		return p.Peer
	}
	return Peer{}
}

// except returns all peers but one.
func (ps *peers) except(id ServerID) (others []Peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.known {
		if p.server.ID != id {
			others = append(others, p.Peer)
		}
	}
	return others
}

// watchPeers runs watchPeer for each other voter, until the node closes. A voter with a new address is
// measured anew.
func (n *Node) watchPeers() {
	var watching sync.WaitGroup
	defer watching.Wait()
	all, stopAll := context.WithCancel(context.Background())
	defer stopAll()
	for open := true; open; open = n.pause(farEvery) {
		voters := n.fellowVoters()
		n.peers.mu.Lock()
		for id, p := range n.peers.known {
			if !slices.Contains(voters, p.server) {
				p.stop()
				delete(n.peers.known, id)
			}
		}
		for _, s := range voters {
			if n.peers.known[s.ID] == nil {
				ctx, stop := context.WithCancel(all)
				p := &peer{server: s, stop: stop}
				n.peers.known[s.ID] = p
				watching.Go(func() { n.watchPeer(ctx, p) })
			}
		}
		n.peers.mu.Unlock()
	}
}

// fellowVoters returns the other voters, if this server is one.
func (n *Node) fellowVoters() []Server {
	servers, _ := n.Servers() // none if the node is closing
	voters := slices.DeleteFunc(servers, func(s Server) bool { return !s.Voter })
	self := slices.IndexFunc(voters, func(s Server) bool { return s.ID == n.cfg.ServerID })
	if self < 0 {
		return nil
	}
	return slices.Delete(voters, self, self+1)
}

// watchPeer measures one voter until ctx ends, and keeps connections to it while it is far.
func (n *Node) watchPeer(ctx context.Context, p *peer) {
	tick := time.NewTicker(farEvery)
	defer tick.Stop()
	var missedAt time.Time
	for ctx.Err() == nil {
		asked, every := time.Now(), farEvery
		trip, err := n.measure(ctx, p)
		n.peers.mu.Lock()
		if err == nil {
			p.Peer = Peer{RoundTrip: trip, Answered: true}
		} else if p.Missed == 0 || asked.Sub(missedAt).Round(farEvery) >= peerTimeout {
			p.Missed, missedAt = p.Missed+1, asked
		}
		n.peers.mu.Unlock()
		if t, ok := n.cfg.Transport.(farTransport); ok && trip > 0 {
			t.KeepSpares(p.server.ID, raft.ServerAddress(p.server.Address))
		}
		if err == nil && trip == 0 {
			every = nearEvery
		}
		for range every / farEvery {
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	}
}

// measure returns a voter's round trip, or 0 if it is near. A slow answer may have waited for a handshake
// or a CPU, so a second question follows it at once.
func (n *Node) measure(ctx context.Context, p *peer) (trip time.Duration, err error) {
	for range 2 {
		took, err := n.timeQuestion(ctx, p.server)
		if err != nil {
			return 0, err
		}
		if trip = p.distance.add(took); took < farFrom {
			break
		}
	}
	if trip < farFrom {
		return 0, nil
	}
	return trip, nil
}

func (n *Node) timeQuestion(ctx context.Context, to Server) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if t, ok := n.cfg.Transport.(farTransport); ok && n.tripTo(to.ID) > 0 {
		defer t.WatchQuestion(to.ID, raft.ServerAddress(to.Address))()
	}
	asked := time.Now()
	_, err := n.cfg.Asker.AskVoter(ctx, to.ID, to.Address, nil)
	return time.Since(asked), err
}
