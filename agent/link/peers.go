package link

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// ErrBusy is wrapped by Ask's error if the connection pool is full (peersMax) and all its
// connections are in use. Nothing was sent, so a retry is safe.
var ErrBusy = errors.New("too many peers have requests in flight: the connection pool is full")

// peers is the connection pool for Ask, with one gRPC client for each address and LRU eviction.
// A client has three goroutines even without a connection, so it is closed after idleTimeout.
type peers struct {
	connect connectFunc
	dial    DialFunc

	// mu guards the fields below, and all fields of every peer that are not atomic.
	mu     sync.Mutex
	closed bool
	known  map[string]*peer
	// retired has the connections that were removed from the pool with calls still in flight. The
	// last call to finish closes the connection.
	retired map[*peer]bool
	// replaced says when the connection to an address was last replaced, within replaceEvery.
	replaced map[string]time.Time
	uses     uint64 // counts the calls of acquire
}

// connectFunc makes a gRPC client for an address. The client calls dial for each of its connections.
type connectFunc func(addr string, dial DialFunc) (*grpc.ClientConn, error)

type peer struct {
	addr    string
	conn    *grpc.ClientConn
	created time.Time
	// answers counts the questions that were answered on this connection.
	answers    atomic.Uint64
	answeredAt atomic.Int64              // the time of the last answer, counted from created
	refusedAt  atomic.Pointer[time.Time] // see dialUntilRefused
	dialErr    atomic.Pointer[error]     // the result of the last dial, of which gRPC keeps only the text
	idle       *time.Timer               // closes the peer; it runs while no call is in flight
	questions  int                       // calls in flight
	lastUse    uint64                    // the value of peers.uses at the last acquire, for LRU
}

func (p *peer) answered() {
	p.answers.Add(1)
	p.answeredAt.Store(int64(time.Since(p.created)))
}

// dialUntilRefused keeps gRPC from dialling again after a refusal, and leaves that to the next question. Otherwise
// every agent would redial a dead server for idleTimeout, and greet it with a needless handshake when it returns.
// After a timeout gRPC goes on, so that questions to a silent host fail at once.
func (p *peer) dialUntilRefused(dial DialFunc) DialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if p.refusedAt.Load() != nil {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		conn, err := dial(ctx, addr)
		p.dialErr.Store(&err)
		if errors.Is(err, syscall.ECONNREFUSED) {
			p.refusedAt.Store(new(time.Now()))
		}
		return conn, err
	}
}

func newPeers(connect connectFunc, dial DialFunc) *peers {
	return &peers{connect: connect, dial: dial, known: map[string]*peer{}, retired: map[*peer]bool{}, replaced: map[string]time.Time{}}
}

// acquire returns the peer for an address. The caller must give it back with release.
func (ps *peers) acquire(addr string) (*peer, error) {
	var unused *peer
	defer func() {
		if unused != nil {
			unused.idle.Stop()
			_ = unused.conn.Close()
		}
	}()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.closed {
		return nil, ErrClosed
	}
	p := ps.known[addr]
	if p != nil && p.isToRetry() {
		unused, p = p, nil
		delete(ps.known, addr)
	}
	if p == nil {
		if len(ps.known) >= peersMax {
			if unused = ps.leastRecentlyUsed(); unused == nil {
				return nil, ErrBusy
			}
			delete(ps.known, unused.addr)
		}
		p = &peer{addr: addr, created: time.Now()}
		conn, err := ps.connect(addr, p.dialUntilRefused(ps.dial))
		if err != nil {
			return nil, err
		}
		p.conn = conn
		p.idle = time.AfterFunc(idleTimeout, func() { ps.closeIdle(p) })
		ps.known[addr] = p
	}
	ps.uses++
	p.lastUse = ps.uses
	p.questions++
	p.idle.Stop()
	return p, nil
}

// isToRetry reports whether p has failed in a way after which only a question dials again, and whether that is
// due. See dialUntilRefused and detourRedial.
func (p *peer) isToRetry() bool {
	if IsDetour(p.addr) {
		return p.conn.GetState() == connectivity.TransientFailure && time.Since(p.created) >= retryDetourEvery
	}
	refused := p.refusedAt.Load()
	return refused != nil && time.Since(*refused) >= retryRefusedAfter
}

// acquireFresh is like acquire, but returns nil unless the connection has just carried an answer.
func (ps *peers) acquireFresh(addr string) *peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.known[addr]
	if p == nil || p.answers.Load() == 0 || time.Since(p.created)-time.Duration(p.answeredAt.Load()) > takeOverWithin {
		return nil
	}
	p.questions++
	p.idle.Stop()
	return p
}

// takeOver removes a peer from the pool, if it is in use. The last call of release closes it.
func (ps *peers) takeOver(p *peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.known[p.addr] == p && p.questions > 0 {
		delete(ps.known, p.addr)
		ps.retired[p] = true
	}
}

// leastRecentlyUsed returns the least recently used peer that no question uses now; nil
// if there is none.
func (ps *peers) leastRecentlyUsed() (oldest *peer) {
	for _, p := range ps.known {
		if p.questions == 0 && (oldest == nil || p.lastUse < oldest.lastUse) {
			oldest = p
		}
	}
	return oldest
}

// retire removes a silent connection from the pool, because it may be dead and TCP takes many seconds to
// notice. It does so at most once per replaceEvery, and reports whether it has. The caller must still
// release p.
func (ps *peers) retire(p *peer) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.known[p.addr] != p || p.conn.GetState() != connectivity.Ready || !ps.mayReplace(p) {
		return false
	}
	ps.replaced[p.addr], ps.retired[p] = time.Now(), true
	delete(ps.known, p.addr)
	return true
}

// restore puts a retired connection back, unless its successor is established. The caller must still release p.
func (ps *peers) restore(p *peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	next := ps.known[p.addr]
	if ps.closed || (next == nil && len(ps.known) >= peersMax) || (next != nil && next.conn.GetState() == connectivity.Ready) {
		return
	}
	if next != nil {
		ps.retired[next] = true // its last call closes it, or else its idle timer
	}
	delete(ps.retired, p)
	ps.known[p.addr] = p
}

// release returns a peer to the pool.
func (ps *peers) release(p *peer) {
	ps.mu.Lock()
	p.questions--
	unused := p.questions == 0 && ps.retired[p]
	if unused {
		delete(ps.retired, p)
	} else if p.questions == 0 {
		p.idle.Reset(idleTimeout)
	}
	ps.mu.Unlock()
	if unused {
		_ = p.conn.Close()
	}
}

// closeIdle closes a peer, unless it is in use again.
func (ps *peers) closeIdle(p *peer) {
	ps.mu.Lock()
	idle := p.questions == 0
	if idle {
		delete(ps.retired, p)
		if ps.known[p.addr] == p {
			delete(ps.known, p.addr)
		}
	}
	ps.mu.Unlock()
	if idle {
		_ = p.conn.Close()
	}
}

// mayReplace applies replaceEvery. The first connection to an address need not be that old, if it has
// worked before. The caller holds mu.
func (ps *peers) mayReplace(p *peer) bool {
	maps.DeleteFunc(ps.replaced, func(_ string, at time.Time) bool { return time.Since(at) >= replaceEvery })
	_, repeat := ps.replaced[p.addr]
	return !repeat && (time.Since(p.created) >= replaceEvery || p.answers.Load() > 0)
}

func (ps *peers) close() {
	ps.mu.Lock()
	ps.closed = true
	known, retired := ps.known, ps.retired
	ps.known, ps.retired = map[string]*peer{}, map[*peer]bool{}
	ps.mu.Unlock()
	for _, p := range known {
		_ = p.conn.Close()
	}
	for p := range retired {
		_ = p.conn.Close()
	}
}
