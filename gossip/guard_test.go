package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// testGuard is a Guard without cryptography. A connection begins with the ids of the
// dialler's keys, and a sealed packet with those of the sender.
type testGuard struct {
	plaintext bool

	mu      sync.Mutex
	keys    []string
	changed chan struct{}
	// accepted and refused count the packets that arrived.
	accepted, refused int
}

const (
	testKeysMark   = 22
	testRefusal    = 21
	testAcceptance = 23
	testSealMark   = 200
	testSealed     = 250 // as much as package trust adds for four keys
)

func newTestGuard(plaintext bool, keys ...string) *testGuard {
	return &testGuard{plaintext: plaintext, keys: keys, changed: make(chan struct{})}
}

// opening returns the ids of the keys with a fixed length.
func (g *testGuard) opening(mark byte) []byte {
	return fmt.Appendf([]byte{mark}, "%-*s", testSealed-1, strings.Join(g.Keys(), ""))
}

func (g *testGuard) shares(opening []byte) bool {
	return slices.ContainsFunc(g.Keys(), func(key string) bool { return bytes.Contains(opening, []byte(key)) })
}

func (g *testGuard) Dial(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	conn, err := dial(ctx, addr)
	if err != nil || len(g.Keys()) == 0 {
		return conn, err
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	var answer [1]byte
	if _, err = conn.Write(g.opening(testKeysMark)); err == nil {
		_, err = io.ReadFull(conn, answer[:])
	}
	_ = conn.SetDeadline(time.Time{})
	if err == nil && answer[0] == testAcceptance {
		return conn, nil
	}
	_ = conn.Close()
	if g.plaintext {
		return dial(ctx, addr)
	}
	return nil, fmt.Errorf("it has another key: %w", errForeign)
}

func (g *testGuard) Accept(conn net.Conn) (net.Conn, error) {
	opening := make([]byte, testSealed)
	_, err := io.ReadFull(conn, opening[:1])
	switch {
	case err != nil:
	case opening[0] != testKeysMark && (g.plaintext || len(g.Keys()) == 0):
		return &peeked{Conn: conn, first: opening[:1]}, nil
	case opening[0] != testKeysMark:
		_, _ = conn.Write([]byte{testRefusal})
		err = errForeign
	default:
		if _, err = io.ReadFull(conn, opening[1:]); err == nil && g.shares(opening) {
			_, err = conn.Write([]byte{testAcceptance})
			return conn, err
		}
		err = errForeign
	}
	_ = conn.Close()
	return nil, err
}

type peeked struct {
	net.Conn
	first []byte
}

func (p *peeked) Read(b []byte) (int, error) {
	if len(p.first) == 0 {
		return p.Conn.Read(b)
	}
	n := copy(b, p.first)
	p.first = p.first[n:]
	return n, nil
}

func (g *testGuard) Seal(packet []byte) []byte {
	sealed := g.opening(testSealMark)
	for _, b := range packet {
		sealed = append(sealed, b^0xff)
	}
	return sealed
}

func (g *testGuard) Unseal(packet []byte) ([]byte, error) {
	sealed := packet[0] == testSealMark
	ok := !sealed && g.plaintext || sealed && g.shares(packet[:testSealed])
	g.mu.Lock()
	defer g.mu.Unlock()
	if !ok {
		g.refused++
		return nil, errForeign
	}
	g.accepted++
	if !sealed {
		return packet, nil
	}
	var content []byte
	for _, b := range packet[testSealed:] {
		content = append(content, b^0xff)
	}
	return content, nil
}

func (g *testGuard) packets() (accepted, refused int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accepted, g.refused
}

func (g *testGuard) Sealed() int { return testSealed }

func (g *testGuard) Keys() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.keys
}

func (g *testGuard) Changed() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

func (g *testGuard) set(keys ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.keys = keys
	close(g.changed)
	g.changed = make(chan struct{})
}

// guarded is testConfig with a guard.
func guarded(name string, log *journal, guard *testGuard, join ...string) Config {
	c := testConfig(name, newIP(), join...)
	c.Guard, c.Plaintext, c.ErrForeign, c.Log = guard, guard.plaintext, errForeign, log.logger()
	return c
}

const (
	key1 = "11111111"
	key2 = "22222222"
	key3 = "3333aaaa"
	key4 = "4444bbbb"
)

// Agents with a common key find each other. An agent with another key stays outside, and
// both sides know why.
func TestOnlyAgentsWithACommonKeyMeet(t *testing.T) {
	t.Parallel()
	var log journal
	a := run(t, guarded("a", &log, newTestGuard(false, key1)))
	b := run(t, guarded("b", &log, newTestGuard(false, key2, key1), a.GossipAddress()))
	other := run(t, guarded("other", &log, newTestGuard(false, key3), a.GossipAddress()))
	plain := run(t, guarded("plain", &log, newTestGuard(true), a.GossipAddress()))
	c := run(t, guarded("c", &log, newTestGuard(false, key1), b.GossipAddress(), other.GossipAddress(), plain.GossipAddress()))
	for _, r := range []*runner{a, b, c} {
		r.sees("a", "b", "c")
	}
	want := map[*runner][]string{other: {a.GossipAddress()}, c: {other.GossipAddress(), plain.GossipAddress()}, a: nil, b: nil}
	for r, foreignTargets := range want {
		eventually(t, r.cfg.Name+" knowing its foreign targets", func() bool {
			found, complete := r.ForeignTargets()
			for i := range found {
				found[i], _, _ = strings.Cut(found[i], ": ")
			}
			return complete && slices.Equal(found, foreignTargets)
		})
	}
	other.sees("other")
	plain.sees("plain")
}

// While the cluster moves from plaintext to keys, some agents have no key yet. All agents
// reach each other with packets and with connections.
func TestMoveFromPlaintextToKeys(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	var log journal
	old := testConfig("a", newIP())
	old.Log = log.logger()
	a := run(t, old)
	guards := []*testGuard{newTestGuard(true, key1), newTestGuard(true, key1, key2), newTestGuard(true, key3)}
	b := run(t, guarded("b", &log, guards[0], a.GossipAddress()))
	c := run(t, guarded("c", &log, guards[1], a.GossipAddress()))
	d := run(t, guarded("d", &log, guards[2], a.GossipAddress()))
	for _, r := range []*runner{a, b, c, d} {
		r.sees("a", "b", "c", "d")
	}
	// Now everybody knows who has which keys, so every packet can be opened. The agent
	// without a guard logs the others.
	total := func() (accepted, refused int) {
		for _, g := range guards {
			took, left := g.packets()
			accepted, refused = accepted+took, refused+left
		}
		return accepted, refused + log.count("msg type", "not supported")
	}
	before, lost := total()
	eventually(t, "many packets", func() bool { now, _ := total(); return now > before+40 })
	// A few packets may be left from before.
	if accepted, now := total(); now-lost > (accepted-before)/3 {
		t.Errorf("%d packets cannot be opened, and %d can", now-lost, accepted-before)
	}
	if got := find(a.Members(), "c").Keys(); !slices.Equal(got, []string{key1, key2}) {
		t.Errorf("a thinks that c has the keys %v", got)
	}
	if got := find(c.Members(), "a").Keys(); got != nil {
		t.Errorf("c thinks that a has the keys %v", got)
	}
}

// A new key is told to the others while the agent runs.
func TestNewKeyIsTold(t *testing.T) {
	t.Parallel()
	var log journal
	guard := newTestGuard(false, key1)
	a := run(t, guarded("a", &log, guard))
	b := run(t, guarded("b", &log, newTestGuard(false, key1), a.GossipAddress()))
	for _, keys := range [][]string{{key1}, {key1, key2}, {key2, key1}} {
		if !slices.Equal(keys, guard.Keys()) {
			guard.set(keys...)
		}
		b.await(fmt.Sprint("a with the keys ", keys), func(members []Member) bool { return slices.Equal(find(members, "a").Keys(), keys) })
	}
}

func TestWhoGetsPlaintext(t *testing.T) {
	for name, tt := range map[string]struct {
		allowed   bool
		own, keys []string
		want      bool
	}{
		"no key yet":               {true, []string{key1}, nil, true},
		"a common key":             {true, []string{key1, key2}, []string{key3, key2}, false},
		"another key":              {true, []string{key1}, []string{key2}, true},
		"no key, but one required": {false, []string{key1}, nil, false},
		"own key is gone":          {true, nil, []string{key1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var log journal
			p, err := New(guarded("a", &log, newTestGuard(tt.allowed, tt.own...)))
			if err != nil {
				t.Fatal(err)
			}
			now := metadata{name: "b", incarnation: 2, address: "10.0.0.2:7950", keys: packKeyIDs(tt.keys)}
			// The former start of the same agent had no key.
			former := metadata{name: "b", incarnation: 1, address: "10.0.0.2:7950"}
			var members []serf.Member
			for _, c := range []metadata{now, former} {
				members = append(members, serf.Member{Name: c.node(), Tags: c.tags(), Status: serf.StatusAlive, Addr: []byte{10, 0, 0, 2}, Port: 7946})
			}
			p.updateView(members, newInvalidTags(p.log))
			if got := p.getsPlaintext(now.node()); got != tt.want {
				t.Errorf("plaintext %v, want %v", got, tt.want)
			}
			if p.getsPlaintext("unknown#1") {
				t.Error("plaintext for an unknown node")
			}
		})
	}
}

// Whatever memberlist calls, the packet is sealed, and it is not too large for the network.
func TestPacketsAreSealed(t *testing.T) {
	t.Parallel()
	var log journal
	a := run(t, guarded("a", &log, newTestGuard(false, key1)))
	wire, err := net.ListenPacket("udp", a.cfg.Bind+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer wire.Close()
	at := wire.LocalAddr().String()
	content := bytes.Repeat([]byte("readable "), 10)
	for name, write := range map[string]func() (time.Time, error){
		"WriteTo": func() (time.Time, error) { return a.sockets.WriteTo(content, at) },
		"WriteToAddress": func() (time.Time, error) {
			return a.sockets.WriteToAddress(content, memberlist.Address{Addr: at, Name: "b#1"})
		},
	} {
		if _, err := write(); err != nil {
			t.Fatal(err)
		}
		packet := make([]byte, 2000)
		_ = wire.SetReadDeadline(time.Now().Add(soon))
		n, _, err := wire.ReadFrom(packet)
		if err != nil || bytes.Contains(packet[:n], []byte("readable")) || n != len(content)+testSealed {
			t.Errorf("%s sent %q, %v", name, packet[:n], err)
		}
	}
	if size := a.serfConfig(a.gossipAddress()).MemberlistConfig.UDPBufferSize; size+uncountedBytes+testSealed != 1280-48 {
		t.Errorf("memberlist fills packets up to %d bytes", size)
	}
}

// Many connections that prove nothing do not keep out an agent that does.
func TestCrowdAtTheGossipPort(t *testing.T) {
	t.Parallel()
	var log journal
	const slots = 128
	cfg := guarded("a", &log, newTestGuard(false, key1))
	cfg.Gate = handshakelimit.NewGate(4*slots, nil)
	a := run(t, cfg)
	var crowd []net.Conn
	for range 2 * slots {
		conn, err := net.Dial("tcp", a.GossipAddress())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		crowd = append(crowd, conn)
	}
	_ = crowd[0].SetReadDeadline(time.Now().Add(acceptTimeout / 2))
	if _, err := crowd[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest connection is not closed: %v", err)
	}
	run(t, guarded("b", &log, newTestGuard(false, key1), a.GossipAddress())).sees("a", "b")
}

// A connection that proves nothing is closed after a while.
func TestSilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log journal
		p, err := New(guarded("a", &log, newTestGuard(false, key1)))
		if err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		began := time.Now()
		go newTransport(t.Context(), sockets{}, p).accept(near, func() {})
		_, err = far.Read(make([]byte, 1))
		if took := time.Since(began); err != io.EOF || took != acceptTimeout {
			t.Errorf("closed after %s with %v", took, err)
		}
	})
}

// What an agent of a later release, or anybody else, says about its keys is never longer
// than four ids.
func TestKeysOfOthers(t *testing.T) {
	for tag, want := range map[string][]string{
		"": nil, "abc": nil, "\x11\x11\x11\x11x": {key1}, "\x11\x11\x11\x11\x22\x22\x22\x22": {key1, key2},
		strings.Repeat("\x11", 100): {key1, key1, key1, key1},
	} {
		if got := readKeyIDs(tag).texts(); !slices.Equal(got, want) {
			t.Errorf("%q is read as %v, want %v", tag, got, want)
		}
	}
	if got := packKeyIDs([]string{"no id", key2, "33"}).texts(); !slices.Equal(got, []string{key2}) {
		t.Errorf("told as %v", got)
	}
}

// A packet of somebody without a key changes nothing.
func TestRefusedPacket(t *testing.T) {
	t.Parallel()
	var log journal
	guard := newTestGuard(false, key1)
	a := run(t, guarded("a", &log, guard))
	conn, err := net.Dial("udp", a.GossipAddress())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ping := message([]byte{pingType}, fields{"SeqNo": 1, "Node": "other"}) // memberlist logs a ping for another node
	eventually(t, "a refused packet", func() bool {
		_, _ = conn.Write(ping)
		_, refused := guard.packets()
		return refused > 10
	})
	if log.count("ping for unexpected node") > 0 {
		t.Error("memberlist got it")
	}
}
