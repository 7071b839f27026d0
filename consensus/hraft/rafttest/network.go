// Package rafttest is for the tests of hraft and of its users. It has a network and disks
// in memory that a test can slow down, cut off or break. Everything works on virtual time
// (testing/synctest).
package rafttest

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// ErrLost means that a request or its response was dropped.
var ErrLost = errors.New("message lost in the simulated network")

// Network connects Transports.
type Network struct {
	mu   sync.Mutex
	ends map[raft.ServerAddress]*Transport
	cuts map[[2]raft.ServerAddress]bool // in one direction: from, to

	// The fields below change only in Change. Latency is how long a message takes in one
	// direction. Timeout is how long the sender waits for an answer.
	Latency time.Duration
	Timeout time.Duration
	// Allow, if set, decides whether a message arrives. For an answer, request is nil.
	Allow func(from, to raft.ServerAddress, request any) bool
	// Reply, if set, can delay an answer: it is called before the answer is given to the
	// server that asked.
	Reply func(from, to raft.ServerAddress, request any)
}

func NewNetwork() *Network {
	return &Network{
		Latency: time.Millisecond,
		Timeout: 400 * time.Millisecond,
		ends:    make(map[raft.ServerAddress]*Transport),
		cuts:    make(map[[2]raft.ServerAddress]bool),
	}
}

// Change runs change with the mutex held, so that it can set the fields safely.
func (w *Network) Change(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// Cut separates a from each of bs, in both directions.
func (w *Network) Cut(a raft.ServerAddress, bs ...raft.ServerAddress) {
	w.Change(func() {
		for _, b := range bs {
			w.cuts[[2]raft.ServerAddress{a, b}] = true
			w.cuts[[2]raft.ServerAddress{b, a}] = true
		}
	})
}

// Heal undoes all cuts.
func (w *Network) Heal() { w.Change(func() { clear(w.cuts) }) }

// Passes reports whether a message arrives now.
func (w *Network) Passes(from, to raft.ServerAddress, request any) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cuts[[2]raft.ServerAddress{from, to}] {
		return false
	}
	return w.Allow == nil || w.Allow(from, to, request)
}

func (w *Network) onReply() func(from, to raft.ServerAddress, request any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.Reply
}

// Transport is one server's end of a Network. It implements raft.Transport.
type Transport struct {
	net    *Network
	addr   raft.ServerAddress
	rpcs   chan raft.RPC
	once   sync.Once
	closed chan struct{}
	busy   atomic.Pointer[func(*raft.AppendEntriesRequest) *raft.AppendEntriesResponse]
}

// Listen returns a new Transport at addr, replacing any earlier one.
func (w *Network) Listen(addr raft.ServerAddress) *Transport {
	t := &Transport{net: w, addr: addr, rpcs: make(chan raft.RPC, 16), closed: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ends[addr] = t
	return t
}

func (t *Transport) Consumer() <-chan raft.RPC     { return t.rpcs }
func (t *Transport) LocalAddr() raft.ServerAddress { return t.addr }
func (t *Transport) Close() error                  { t.once.Do(func() { close(t.closed) }); return nil }
func (t *Transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte {
	return []byte(a)
}
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing: heartbeats arrive like all other messages.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// SetBusyAnswer does the same as that of hraft.Transport.
func (t *Transport) SetBusyAnswer(answer func(*raft.AppendEntriesRequest) *raft.AppendEntriesResponse) {
	t.busy.Store(&answer)
}

// inbox returns where a request goes: to raft, or nowhere if it is a heartbeat that was answered beside a write.
func (t *Transport) inbox(request any, answers chan<- raft.RPCResponse) chan<- raft.RPC {
	if q, ok := request.(*raft.AppendEntriesRequest); ok && t.busy.Load() != nil {
		if a := (*t.busy.Load())(q); a != nil {
			answers <- raft.RPCResponse{Response: a}
			return make(chan raft.RPC, 1)
		}
	}
	return t.rpcs
}

func (t *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *Transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return call(t, to, q, a, nil)
}

func (t *Transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return call(t, to, q, a, nil)
}

func (t *Transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return call(t, to, q, a, nil)
}

func (t *Transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return call(t, to, q, a, nil)
}

func (t *Transport) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	return call(t, to, q, a, data)
}

// IsHeartbeat reports whether a message is a heartbeat. The library's own transport
// distinguishes heartbeats in the same way.
func IsHeartbeat(request any) bool {
	q, ok := request.(*raft.AppendEntriesRequest)
	return ok && q.PrevLogEntry == 0 && len(q.Entries) == 0
}

func call[A any](t *Transport, to raft.ServerAddress, q any, a *A, data io.Reader) error {
	t.net.mu.Lock()
	peer, patience, latency := t.net.ends[to], t.net.Timeout, t.net.Latency
	t.net.mu.Unlock()
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	lost := func() error {
		select {
		case <-timeout.C:
		case <-t.closed:
		}
		return ErrLost
	}
	time.Sleep(latency)
	if peer == nil || !t.net.Passes(t.addr, to, q) {
		return lost()
	}
	answers := make(chan raft.RPCResponse, 1)
	select {
	case peer.inbox(q, answers) <- raft.RPC{Command: q, Reader: data, RespChan: answers}:
	case <-timeout.C:
		return ErrLost
	case <-peer.closed:
		return ErrLost
	case <-t.closed:
		return ErrLost
	}
	var got raft.RPCResponse
	select {
	case got = <-answers:
	case <-timeout.C:
		return ErrLost
	case <-peer.closed:
		return ErrLost
	}
	if hold := t.net.onReply(); hold != nil {
		hold(t.addr, to, q)
	}
	time.Sleep(latency)
	if !t.net.Passes(to, t.addr, nil) {
		return lost()
	}
	if got.Error != nil {
		return got.Error
	}
	*a = *got.Response.(*A)
	return nil
}
