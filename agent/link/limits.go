package link

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
)

// The versions of the peer protocol that this build speaks.
const (
	VersionMin = 2
	VersionMax = 2
)

// Limits of the peer port.
const (
	// framesMax is the maximum number of frames in a batch. A Send with more frames is
	// split.
	framesMax = 4096
	// MessageBytesMax is the maximum size of a batch, of a question and of an answer.
	MessageBytesMax = 4 << 20

	// streamWindow is how many bytes may be in flight on one stream, and connWindow on one
	// connection. The windows are static because gRPC's dynamic sizing (BDP estimation) sends a
	// ping for nearly every message, which would dominate a link's cost.
	streamWindow = 256 << 10
	connWindow   = 512 << 10

	// headerBytesMax is the maximum size of a call's headers.
	headerBytesMax = 16 << 10

	// asksMax is the maximum number of calls that one connection may have in flight.
	asksMax = 1024
	// peersMax is the maximum number of addresses to which Ask keeps a connection.
	peersMax = 64
	// idleTimeout is how long a connection may be unused before Ask's pool closes it.
	idleTimeout = 30 * time.Second
	// replaceEvery is how often Ask may replace a silent connection to one address. The peer may only
	// be busy, and each new connection costs it a TLS handshake.
	replaceEvery = 5 * time.Second
	// takeOverWithin is how long after an answer a new link may take over that connection. It allows
	// for a poll that waits for other agents. After a longer silence, a firewall may have forgotten it.
	takeOverWithin = 2 * time.Second

	// helloTimeout is how long a new connection may take to identify itself as Raft or gRPC, and
	// how long an agent may take to send its hello.
	helloTimeout = 5 * time.Second
	// backlogMax limits, for each protocol, the identified connections that wait for Accept. Their handshakes
	// are paid for, and a crowd's can all end at once.
	backlogMax = 1024

	// pingAfter is how long a connection may be silent before it is tested with a ping,
	// and pingTimeout is how long the answer may take. So a peer that vanished is noticed
	// after the sum of both. gRPC does not allow less than 10 s for pingAfter.
	pingAfter   = 10 * time.Second
	pingTimeout = 5 * time.Second
)

// redial is gRPC's reconnect backoff, and its timeout for one attempt including the TLS handshake. A
// busy peer gets much time for that: if agents gave up and retried, their handshakes would keep it busy.
var redial = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 25 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 250 * time.Millisecond},
	MinConnectTimeout: 2 * helloTimeout,
}

// detourRedial replaces redial for a detour. Each attempt costs the relay a handshake, so gRPC's own retries
// wait until the pool has closed the connection. A new question retries sooner, after retryDetourEvery.
var detourRedial = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: idleTimeout, Multiplier: 1, MaxDelay: idleTimeout},
	MinConnectTimeout: redial.MinConnectTimeout,
}

const retryDetourEvery = time.Second

// retryRefusedAfter is how long questions fail at once after a refused connection.
const retryRefusedAfter = 200 * time.Millisecond

var clientKeepalive = keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout, PermitWithoutStream: true}

var serverKeepalive = keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}

// pingsAllowed is how often clients may send pings. It allows twice as many as they
// should send, because a client's clock may run fast.
var pingsAllowed = keepalive.EnforcementPolicy{MinTime: pingAfter / 2, PermitWithoutStream: true}
