package hraft

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// messageTimeout is the limit for making a connection, and for one message and its answer.
const messageTimeout = 10 * time.Second

// Streams are the two kinds of connections between servers.
type Streams struct {
	// Library carries messages in the library's format.
	Library Stream
	// Appends carries the messages of each commit in a cheaper format: see appends_send.go.
	Appends Stream
}

// Transport is the library's network transport, with connections of its own for appends. Each
// connection names the server that it is meant for.
type Transport struct {
	*raft.NetworkTransport
	appends  *appendSender
	receiver *receiver
	conns    *connections
	address  func(raft.ServerID) (string, bool)
	sender   Sender

	librarySpares, appendSpares *spareStream

	mu sync.Mutex // guards wrong
	// wrong has the servers whose last call failed at the address from the address callback. Their
	// next call uses the address in Raft's configuration.
	wrong map[raft.ServerID]bool
}

// NewTransport makes the network transport. The transport's goroutines end with
// Close, which raft calls when it is shut down.
//
// address returns a server's current address, or false to use the one in Raft's configuration.
// After failures, the transport alternates between the two. address is called for every message and
// must not block. It may be nil.
func NewTransport(streams Streams, address func(raft.ServerID) (addr string, ok bool), log *slog.Logger) *Transport {
	log = log.With(key.Component, "raft")
	conns := newConnections(streams.Library)
	library := &spareStream{knownStream: knownStream{namedStream{streams.Library}, conns}}
	appends := &spareStream{knownStream: knownStream{namedStream{streams.Appends}, conns}}
	inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          &snapshotStream{StreamLayer: library},
		MaxPool:         connectionsMax,
		MaxRPCsInFlight: 1, // never the library's pipeline, see fault_pipeline_stall.go
		Timeout:         messageTimeout,
		Logger:          newLogger(log),
	})
	t := &Transport{
		NetworkTransport: inner, address: address, conns: conns, wrong: make(map[raft.ServerID]bool),
		librarySpares: library, appendSpares: appends,
		appends:  &appendSender{stream: appends, peers: make(map[raft.ServerAddress]appendPeer)},
		receiver: startReceiver(streams.Appends, inner, log),
		sender:   Sender{TripTo: func(raft.ServerID) time.Duration { return 0 }, Deposed: func(uint64) bool { return false }},
	}
	conns.renewSpares = t.renewSpares
	return t
}

// Sender is what a Transport needs to know about its own server. Neither function may block.
type Sender struct {
	// TripTo returns the round trip to another server, or 0 if that is near.
	TripTo func(raft.ServerID) time.Duration
	// Deposed reports whether the server has stopped leading in a term.
	Deposed func(term uint64) bool
}

// SetSender must be called before the first message is sent, if at all.
func (t *Transport) SetSender(s Sender) { t.sender = s }

// Consumer returns the channel from which raft takes the messages of other servers.
func (t *Transport) Consumer() <-chan raft.RPC { return t.receiver.messages }

// Close closes both streams. It is safe to repeat.
func (t *Transport) Close() error {
	t.conns.close()
	t.librarySpares.closeSpares()
	t.appendSpares.closeSpares()
	t.appends.close()
	t.receiver.close()
	return t.NetworkTransport.Close()
}

// AppendEntries uses the dedicated connections (appends_send.go), and falls back to the library's
// transport.
func (t *Transport) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return t.exchange(id, at, func(to raft.ServerAddress) error {
		if err := t.appends.send(to, q, a, t.sender.Deposed); !errors.Is(err, errUseLibrary) {
			return err
		}
		return t.NetworkTransport.AppendEntries(id, to, q, a)
	})
}

// reach calls a server at its newest known address. Because that may be wrong, each failure
// switches between it and the address in Raft's configuration.
func (t *Transport) reach(id raft.ServerID, configured raft.ServerAddress, call func(raft.ServerAddress) error) error {
	addr, hasNewer := t.addressOf(id, configured)
	err := call(serverAt(id, addr))
	if hasNewer && err != nil {
		t.setWrong(id, addr != string(configured))
	}
	return err
}

// addressOf returns the address for the next call, and whether one other than configured is known.
func (t *Transport) addressOf(id raft.ServerID, configured raft.ServerAddress) (addr string, hasNewer bool) {
	addr = string(configured)
	if t.address != nil {
		if newer, ok := t.address(id); ok && newer != addr {
			hasNewer = true
			if !t.isWrong(id) {
				addr = newer
			}
		}
	}
	return addr, hasNewer
}

// exchange is reach for idempotent messages: it retries if a pooled connection was closed or is silent.
func (t *Transport) exchange(id raft.ServerID, configured raft.ServerAddress, call func(raft.ServerAddress) error) error {
	return t.reach(id, configured, func(to raft.ServerAddress) error {
		defer t.conns.watch(to, t.sender.TripTo(id))()
		return onOpenConnection(func() error { return call(to) })
	})
}

func (t *Transport) isWrong(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wrong[id]
}

// setWrong records which address of a server failed: the newer one, or the one in Raft's
// configuration. The map has at most one entry per server.
func (t *Transport) setWrong(id raft.ServerID, newer bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if newer {
		t.wrong[id] = true
	} else {
		delete(t.wrong, id)
	}
}

// The remaining methods are the library's, called with the address that reach chose.

func (t *Transport) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return t.exchange(id, at, func(to raft.ServerAddress) error { return t.NetworkTransport.RequestVote(id, to, q, a) })
}

func (t *Transport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return t.exchange(id, at, func(to raft.ServerAddress) error { return t.NetworkTransport.RequestPreVote(id, to, q, a) })
}

func (t *Transport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	if raft.ServerID(q.ID) == id { // from StartElection, which should not wait for a handshake
		return t.receiver.deliverOwn(q)
	}
	return t.exchange(id, at, func(to raft.ServerAddress) error { return t.NetworkTransport.TimeoutNow(id, to, q, a) })
}

func (t *Transport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.reach(id, at, func(to raft.ServerAddress) error {
		return t.NetworkTransport.InstallSnapshot(id, onNewConnection(to), q, a, data)
	})
}
