package sim

import (
	"bytes"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// consumerMax is how many RPCs can be queued for a raft node's main loop. Further ones
// wait on goroutines of their own.
const consumerMax = 64

// raftTimeout is the real transport's limit for a message. Net.RPCTimeout is much shorter, because it
// stands for TCP, which would soon send a lost message again.
const raftTimeout = 10 * time.Second

// transport is a raft.Transport for one incarnation.
type transport struct {
	w    *World
	inc  *incarnation
	addr string
	as   raft.ServerID // it accepts only messages to this server; if empty, all
	find func(string) (string, bool)
	cons chan raft.RPC
	dead chan struct{}

	once      sync.Once
	mu        sync.Mutex // guards the rest
	heartbeat func(raft.RPC)
	busy      hraft.BusyAnswer
}

// Transport returns a raft transport for the host's current incarnation, at the host's
// current address. It replaces the transport that was returned before.
//
// It implements raft.WithPreVote and raft.WithClose. Like raft.NetworkTransport, it calls
// the heartbeat handler, if there is one, on a goroutine of its own and not in raft's
// main loop. It does not support pipelines.
func (h *Host) Transport() raft.Transport { return h.TransportAs("") }

// TransportAs does the same as Transport, for one Raft server. Messages to this address
// that are meant for another server are refused, as the real port does.
func (h *Host) TransportAs(server raft.ServerID) raft.Transport {
	return h.network().inc.transportVia(server, nil)
}

// transportVia does the same as TransportAs, but looks up the address of the receiver
// with find, for each message. If find is nil or returns false, the message goes to the
// address that Raft knows.
func (i *incarnation) transportVia(server raft.ServerID, find func(string) (string, bool)) raft.Transport {
	h := i.host
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	t := &transport{
		w: h.w, inc: i, addr: h.addr, as: server, find: find,
		cons: make(chan raft.RPC, consumerMax), dead: make(chan struct{}),
	}
	if i.transport != nil {
		i.transport.shut()
	}
	i.transport = t
	if i.down {
		t.shut()
	}
	return t
}

// shut closes the transport, and drops the messages that raft has not read yet.
// Goroutines of a crashed incarnation may still run, and should see as little as
// possible. The caller holds World.mu.
func (t *transport) shut() {
	t.once.Do(func() { close(t.dead) })
	for {
		select {
		case <-t.cons:
		default:
			return
		}
	}
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	t.shut()
	return nil
}

func (t *transport) Consumer() <-chan raft.RPC     { return t.cons }
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.addr) }

func (t *transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (t *transport) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }

func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = f
}

// SetBusyAnswer does the same as that of hraft.Transport.
func (t *transport) SetBusyAnswer(answer hraft.BusyAnswer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busy = answer
}

// answersBusy reports whether a request was a heartbeat, and is answered beside a write.
func (t *transport) answersBusy(r raft.RPC) bool {
	t.mu.Lock()
	busy := t.busy
	t.mu.Unlock()
	q, isAppend := r.Command.(*raft.AppendEntriesRequest)
	if busy == nil || !isAppend {
		return false
	}
	a := busy(q)
	if a != nil {
		r.Respond(a, nil)
	}
	return a != nil
}

func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *transport) AppendEntries(id raft.ServerID, a raft.ServerAddress, q *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	c := *q
	c.Entries = make([]*raft.Log, len(q.Entries))
	for i, l := range q.Entries {
		entry := *l
		c.Entries[i] = &entry
	}
	m := rpc{to: id, kind: "raft/AppendEntries", command: &c}
	if isHeartbeat(q) {
		m.kind, m.heartbeat = "raft/Heartbeat", true
	}
	return ask(t, a, m, r)
}

func (t *transport) RequestVote(id raft.ServerID, a raft.ServerAddress, q *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	c := *q
	return ask(t, a, rpc{to: id, kind: "raft/RequestVote", command: &c}, r)
}

func (t *transport) RequestPreVote(id raft.ServerID, a raft.ServerAddress, q *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	c := *q
	return ask(t, a, rpc{to: id, kind: "raft/RequestPreVote", command: &c}, r)
}

func (t *transport) TimeoutNow(id raft.ServerID, a raft.ServerAddress, q *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	c := *q
	return ask(t, a, rpc{to: id, kind: "raft/TimeoutNow", command: &c}, r)
}

func (t *transport) InstallSnapshot(id raft.ServerID, a raft.ServerAddress, q *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	c := *q
	return ask(t, a, rpc{to: id, kind: "raft/InstallSnapshot", command: &c, data: content, slow: 10}, r)
}

// isHeartbeat uses the same test as raft.NetworkTransport.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return q.Term != 0 && q.PrevLogEntry == 0 && q.PrevLogTerm == 0 && len(q.Entries) == 0 && q.LeaderCommitIndex == 0
}

// rpc is one request.
type rpc struct {
	to        raft.ServerID
	kind      string
	command   any
	data      []byte
	heartbeat bool
	slow      time.Duration // multiplies the timeout; 0 means 1
}

// ask sends a request and waits for the response, which it copies into r.
func ask[R any](t *transport, addr raft.ServerAddress, m rpc, r *R) error {
	if t.find != nil {
		if now, ok := t.find(string(m.to)); ok {
			addr = raft.ServerAddress(now)
		}
	}
	response, err := t.w.exchange(&exchange{
		from: t.inc, addr: string(addr), kind: m.kind, reply: m.kind + "-reply", heartbeat: m.heartbeat,
		timeout: t.w.Net.RPCTimeout * max(m.slow, 1), diskTimeout: raftTimeout, quit: t.dead, errQuit: ErrDead,
		serve: func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			return t.w.serveRPC(server, m, answer)
		},
		quick: func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			to, r := t.w.raftOf(server, m, answer)
			return to != nil && !(m.heartbeat && to.handler() != nil) && (to.answersBusy(r) || to.offer(r))
		},
	})
	if err != nil {
		return err
	}
	*r = *(response.(*R))
	return nil
}

// serveRPC gives the request to the raft node of an incarnation. It may wait, so it runs
// on a goroutine of its own.
func (w *World) serveRPC(server *incarnation, m rpc, answer chan<- raft.RPCResponse) bool {
	t, r := w.raftOf(server, m, answer)
	if t == nil {
		return false
	}
	if beat := t.handler(); m.heartbeat && beat != nil {
		beat(r)
		return true
	}
	if t.offer(r) {
		return true
	}
	select { // the main loop is busy and its channel full
	case t.cons <- r:
		return true
	case <-t.dead:
		return false
	}
}

// raftOf returns the transport through which an incarnation receives a request, and the
// request in raft's form. If the incarnation does not accept the request, the transport
// is nil.
func (w *World) raftOf(server *incarnation, m rpc, answer chan<- raft.RPCResponse) (*transport, raft.RPC) {
	w.mu.Lock()
	t := server.transport
	w.mu.Unlock()
	if t == nil || t.as != "" && m.to != t.as {
		return nil, raft.RPC{}
	}
	r := raft.RPC{Command: m.command, RespChan: answer}
	if m.data != nil {
		r.Reader = bytes.NewReader(m.data)
	}
	return t, r
}

func (t *transport) handler() func(raft.RPC) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heartbeat
}

// offer puts a request into the channel that raft reads. It returns false if the
// transport is closed or the channel is full. It holds World.mu, so that no request can
// come into the channel after shut has emptied it.
func (t *transport) offer(r raft.RPC) bool {
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	select {
	case <-t.dead:
		return false
	default:
	}
	select {
	case t.cons <- r:
		return true
	default:
		return false
	}
}
