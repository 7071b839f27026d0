package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// ErrClosed is wrapped by the error of a call that fails because the link or the Client
// was closed: by this end, by the other end or by the transport. What was sent before may
// have arrived.
var ErrClosed = errors.New("link closed")

// DialFunc connects to an address. See WithConnectTimeout.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// Client implements Network with gRPC. Each link has its own connection, so that Ask calls never
// queue behind a link's traffic.
type Client struct {
	dial  DialFunc
	peers *peers
	// life is cancelled by Close, which ends the Snapshot calls in flight.
	life context.Context
	end  context.CancelFunc

	// mu guards closed and links. It is never held during a call to another agent.
	mu     sync.Mutex
	closed bool
	links  map[*upConn]struct{}
	// calls counts the Dials, Asks and Snapshots that are under way. It is raised from zero only while mu is
	// held and closed is false.
	calls sync.WaitGroup
}

var _ Network = (*Client)(nil)

// NewClient makes a Client that connects with dial, which also secures the connections. It does
// not connect to any address yet.
func NewClient(dial DialFunc) *Client {
	c := &Client{dial: dial, links: map[*upConn]struct{}{}}
	c.life, c.end = context.WithCancel(context.Background())
	c.peers = newPeers(connect, dial)
	return c
}

func connect(path string, dial DialFunc) (*grpc.ClientConn, error) {
	addr, relay := SplitDetour(path)
	params := redial
	if relay != "" {
		params = detourRedial
	}
	return grpc.NewClient("passthrough:///"+addr,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx, path) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // dial secures the connections
		grpc.WithConnectParams(params),
		grpc.WithKeepaliveParams(clientKeepalive),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MessageBytesMax)))
}

// startCall counts a call that starts. It returns false after Close.
func (c *Client) startCall() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.calls.Add(1)
	return true
}

// Ask makes one unary RPC and waits for the answer until ctx ends. If the connection is refused,
// Ask fails at once; the reconnect backoff is at most about 250 ms. Ask is safe to retry.
//
// The error wraps the error of ctx if that ended the call. It wraps ErrInvalid if the other agent
// found the question invalid, ErrClosed after Close, and ErrBusy if the connection pool is full and
// busy.
func (c *Client) Ask(ctx context.Context, addr string, q *linkpb.Question) (*linkpb.Answer, error) {
	if !c.startCall() {
		return nil, fmt.Errorf("ask %s: %w", addr, ErrClosed)
	}
	defer c.calls.Done()
	p, err := c.peers.acquire(addr)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", addr, err)
	}
	before, established := p.answers.Load(), p.conn.GetState() == connectivity.Ready
	a, err := linkpb.NewPeerClient(p.conn).Ask(ctx, q)
	if err == nil {
		p.answered()
	}
	// A connection that was still being set up is kept, or it would never complete on a slow network.
	silent := established && status.Code(err) == codes.DeadlineExceeded && p.answers.Load() == before
	if silent && c.peers.retire(p) {
		c.calls.Go(func() { c.restoreIfAlive(p, q.From) })
	} else {
		c.peers.release(p)
	}
	if dial := p.dialErr.Load(); status.Code(err) == codes.Unavailable && dial != nil && *dial != nil {
		err = undialled{err, *dial}
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", addr, c.translateError(err))
	}
	return a, nil
}

// undialled is gRPC's error for a question that had no connection, with the error of the dial.
type undialled struct {
	error
	dial error
}

func (e undialled) Unwrap() error { return e.error }

// As finds the system's error in that of the dial.
func (e undialled) As(target any) bool { return errors.As(e.dial, target) }

// Cause returns the system's own words for an error of Ask, without the address and without gRPC's additions.
func Cause(err error) string {
	if e, ok := errors.AsType[undialled](err); ok {
		err = e.dial
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return status.Convert(err).Message()
}

// restoreIfAlive pings a retired connection, and then releases it. On a full or lossy link it is only late, and
// answers long before its successor has finished three handshakes.
func (c *Client) restoreIfAlive(p *peer, from string) {
	defer c.peers.release(p)
	ctx, cancel := context.WithTimeout(c.life, pingTimeout)
	defer cancel()
	if ping(ctx, p.conn, from) == nil {
		p.answered()
		c.peers.restore(p)
	}
}

// ping asks for the term, which agents of every version answer at once.
func ping(ctx context.Context, conn *grpc.ClientConn, from string) error {
	_, err := linkpb.NewPeerClient(conn).Ask(ctx, &linkpb.Question{From: from, Question: &linkpb.Question_Term{Term: &linkpb.Term{}}})
	return err
}

// Connect implements Network.
func (c *Client) Connect(ctx context.Context, addr string) error {
	conn, err := c.dial(ctx, addr)
	if err == nil {
		_ = conn.Close()
	}
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "dial" {
		return err
	}
	return nil // the host accepted the connection; a failed handshake does not matter
}

// translateError wraps a gRPC error in the matching sentinel, for errors.Is.
func (c *Client) translateError(err error) error {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	code := status.Code(err)
	switch {
	case closed:
		return fmt.Errorf("%w: %w", ErrClosed, err)
	case code == codes.DeadlineExceeded:
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	case code == codes.Canceled:
		return fmt.Errorf("%w: %w", context.Canceled, err)
	case code == codes.InvalidArgument:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return err
}

// Dial opens a link to the agent at addr. ctx limits only the opening: the link lives on
// when ctx ends later. If the other agent refuses, Dial returns its Welcome and an error
// that wraps ErrRefused. Dial is safe to repeat: the new link replaces the older one.
func (c *Client) Dial(ctx context.Context, addr string, hello *linkpb.Hello) (UpConn, *linkpb.Welcome, error) {
	if err := checkHello(hello); err != nil {
		return nil, nil, fmt.Errorf("link to %s: %w", addr, err)
	}
	if !c.startCall() {
		return nil, nil, fmt.Errorf("link to %s: %w", addr, ErrClosed)
	}
	defer c.calls.Done()
	cc, pooled, disconnect, err := c.connectLink(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("link to %s: %w", addr, err)
	}
	// The stream must outlive ctx.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	u := &upConn{client: c, from: hello.Agent, addr: addr, conn: cc, disconnect: disconnect, cancel: cancel, closed: make(chan struct{})}
	if !c.addLink(u) {
		u.end(ErrClosed)
		return nil, nil, fmt.Errorf("link to %s: %w", addr, ErrClosed)
	}
	opening := context.AfterFunc(ctx, func() { u.end(context.Cause(ctx)) })
	welcome, err := u.open(life, hello)
	if !opening() && err == nil {
		err = context.Cause(ctx)
	}
	if pooled != nil && !errors.Is(err, ErrRefused) { // after a refusal, it serves the next question
		c.peers.takeOver(pooled)
	}
	if err != nil {
		u.end(err)
		return nil, welcome, fmt.Errorf("link to %s: %w", addr, err)
	}
	return u, welcome, nil
}

// connectLink returns the connection for a new link. An agent has usually just asked the leader whether
// it leads, and taking over that connection saves three round trips: TCP, TLS and HTTP/2.
func (c *Client) connectLink(addr string) (conn *grpc.ClientConn, pooled *peer, disconnect func(), err error) {
	if p := c.peers.acquireFresh(addr); p != nil {
		return p.conn, p, func() { c.peers.release(p) }, nil
	}
	conn, err = connect(addr, c.dial)
	return conn, nil, func() { _ = conn.Close() }, err
}

func (c *Client) addLink(u *upConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.links[u] = struct{}{}
	return true
}

func (c *Client) removeLink(u *upConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.links, u)
}

// Close ends every link, every connection, and every Ask, Dial and Snapshot that is under
// way. It returns after these calls have returned. It is safe to repeat.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	links := slices.Collect(maps.Keys(c.links))
	c.mu.Unlock()
	for _, u := range links {
		u.Close()
	}
	c.peers.close()
	c.end()
	c.calls.Wait()
}

// upConn is the agent's end of a link.
type upConn struct {
	client *Client
	from   string // the name of this agent
	addr   string
	conn   *grpc.ClientConn
	cancel context.CancelFunc
	stream linkpb.Peer_LinkClient
	// disconnect gives up conn. It must be called once.
	disconnect func()

	once   sync.Once
	closed chan struct{}
	// why is the reason for closing. Read it only after the channel closed is closed.
	why error
}

// open sends the hello and waits for the welcome.
func (u *upConn) open(ctx context.Context, hello *linkpb.Hello) (*linkpb.Welcome, error) {
	stream, err := linkpb.NewPeerClient(u.conn).Link(ctx)
	if err != nil {
		return nil, u.streamError(err)
	}
	u.stream = stream
	// If Send fails, its error is only io.EOF. The Recv below returns the cause.
	_ = stream.Send(&linkpb.UpBatch{Hello: hello})
	first, err := stream.Recv()
	if err != nil {
		return nil, u.streamError(err)
	}
	return checkWelcome(first, hello)
}

// checkWelcome returns the Welcome in a link's first message, and an error unless it accepts the link.
func checkWelcome(first *linkpb.DownBatch, hello *linkpb.Hello) (*linkpb.Welcome, error) {
	w := first.Welcome
	switch {
	case w == nil || len(first.Frames) > 0:
		return nil, fmt.Errorf("%w: the leader's first message must be a welcome without frames", ErrInvalid)
	case w.Refusal != linkpb.Welcome_REFUSAL_UNSPECIFIED:
		return w, fmt.Errorf("%w: %v", ErrRefused, w.Refusal)
	case w.Version < hello.VersionMin || w.Version > hello.VersionMax:
		return nil, fmt.Errorf("%w: the leader chose protocol version %d, want %d to %d", ErrInvalid, w.Version, hello.VersionMin, hello.VersionMax)
	}
	return w, nil
}

func (u *upConn) Send(frames []*Up) error {
	batches, err := split(frames)
	if err != nil {
		return err
	}
	for _, b := range batches {
		if err := u.stream.Send(&linkpb.UpBatch{Frames: b}); err != nil {
			return u.streamError(err)
		}
	}
	return nil
}

func (u *upConn) Recv() ([]*Down, error) {
	for {
		b, err := u.stream.Recv()
		if err != nil {
			return nil, u.streamError(err)
		}
		if err := checkBatch(b.Frames, b.Welcome != nil, CheckDown); err != nil {
			u.end(err)
			return nil, err
		}
		if len(b.Frames) > 0 {
			return b.Frames, nil
		}
	}
}

func (u *upConn) Ping(ctx context.Context) { _ = ping(ctx, u.conn, u.from) }

func (u *upConn) Close() { u.end(ErrClosed) }

func (u *upConn) end(why error) {
	first := false
	u.once.Do(func() {
		first = true
		u.why = why
		close(u.closed)
		u.cancel()
	})
	// disconnect can take seconds, so it is called outside once. A second caller would otherwise
	// block on once's mutex, which stops the virtual clock of synctest.
	if first {
		u.disconnect()
		u.client.removeLink(u)
	}
}

// streamError translates an error of the stream. After a local close it returns the reason for the
// close. Otherwise it wraps the error from the peer or the transport.
func (u *upConn) streamError(err error) error {
	select {
	case <-u.closed:
		return u.why
	default:
	}
	if status.Code(err) == codes.InvalidArgument {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return fmt.Errorf("%w: %w", ErrClosed, err)
}
