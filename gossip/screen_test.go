package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/raftlock/raftlock/internal/finding"
)

const (
	compressedType = 9
	labelType      = 244
	serfQueryType  = 4
)

type fields = map[string]any

// message encodes values one after the other, behind the bytes of their kind.
func message(kind []byte, values ...any) []byte {
	out := bytes.NewBuffer(slices.Clone(kind))
	for _, v := range values {
		codec.NewEncoder(out, new(codec.MsgpackHandle)).MustEncode(v)
	}
	return out.Bytes()
}

func compound(messages ...[]byte) []byte {
	out := []byte{compoundType, byte(len(messages))}
	for _, m := range messages {
		out = binary.BigEndian.AppendUint16(out, uint16(len(m)))
	}
	return append(out, slices.Concat(messages...)...)
}

func withChecksum(packet []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{checksumType}, crc32.ChecksumIEEE(packet)), packet...)
}

func compressed(content []byte) []byte {
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	_, _ = w.Write(content)
	_ = w.Close()
	return message([]byte{compressedType}, fields{"Algo": 0, "Buf": packed.Bytes()})
}

var (
	goodVersions = []byte{1, 5, 2, 2, 5, 4}
	aPing        = message([]byte{pingType}, fields{"SeqNo": 1})
	aQuery       = message([]byte{userType, serfQueryType}, fields{"LTime": 5, "ID": 1, "Filters": [][]byte{{}}})
)

func aNode(versions []byte) fields {
	return fields{"Incarnation": 1, "Node": "x", "Name": "x", "Addr": []byte{127, 0, 0, 1}, "Port": 1, "Vsn": versions}
}

func agentsPackets() [][]byte {
	return [][]byte{
		aPing,
		message([]byte{indirectPingType}, fields{"SeqNo": 1, "Target": []byte{127, 0, 0, 1}, "Port": 1, "Nack": true}),
		message([]byte{ackType}, fields{"SeqNo": 1}),
		message([]byte{nackType}, fields{"SeqNo": 1}),
		message([]byte{userType, serfJoinType}, fields{"LTime": 5, "Node": "x"}),
		withChecksum(compound(
			message([]byte{aliveType}, aNode(goodVersions)),
			message([]byte{suspectType}, fields{"Incarnation": 1, "Node": "x", "From": "y"}),
			message([]byte{deadType}, fields{"Incarnation": 1, "Node": "x", "From": "x"}),
			message([]byte{userType, serfLeaveType}, fields{"LTime": 6, "Node": "x", "Prune": false}),
		)),
	}
}

func strangePackets() map[string][]byte {
	return map[string][]byte{
		"nothing":                       {},
		"a leave that prunes":           message([]byte{userType, serfLeaveType}, fields{"LTime": 6, "Node": "x", "Prune": true}),
		"a query":                       aQuery,
		"a query in a compound message": withChecksum(compound(aPing, aQuery)),
		"a nested compound message":     compound(compound(aPing)),
		"a cut compound message":        compound(aPing, aPing)[:8],
		"compressed":                    compressed(aPing),
		"compressed in a compound one":  compound(compressed(make([]byte, 1<<20))),
		"a label":                       append([]byte{labelType, 1, 'x'}, aPing...),
	}
}

func TestPacketsThatNoAgentSendsAreDropped(t *testing.T) {
	passes := func(packet []byte) bool {
		network := &transport{guard: noGuard{}, log: slog.New(slog.DiscardHandler), packets: make(chan *memberlist.Packet, 1)}
		network.receive(&memberlist.Packet{Buf: packet, From: &net.UDPAddr{}})
		return len(network.packets) == 1
	}
	for _, packet := range agentsPackets() {
		if !passes(packet) {
			t.Errorf("% x is dropped", packet)
		}
	}
	for name, packet := range strangePackets() {
		if passes(packet) {
			t.Errorf("%s passes", name)
		}
	}
}

// survives gives a real pool some input on a network in memory. A panic of the pool ends the test.
func survives(t *testing.T, give func(*memoryPort)) {
	const allocatedMax = 64 << 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	withFleet(t, func(f *fleet) {
		agent := f.start(loopback+".255.1", nil)
		synctest.Wait()
		<-agent.Ready()
		give(f.network.ports[agent.GossipAddress()])
		time.Sleep(3 * probeInterval) // it probes a new node, and spreads the news
	})
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > allocatedMax {
		t.Errorf("the pool has allocated %d MiB", (after.TotalAlloc-before.TotalAlloc)>>20)
	}
}

// hugeText announces a string of 4 GiB as the field Node.
const hugeText = "\x81\xa4Node\xdb\xff\xff\xff\xff"

// FuzzPacket: no packet from a holder of the key crashes a pool, or takes much memory.
func FuzzPacket(f *testing.F) {
	for _, packet := range agentsPackets() {
		f.Add(packet)
	}
	for _, packet := range strangePackets() {
		f.Add(packet)
	}
	f.Add(message([]byte{aliveType}, aNode([]byte{1})))
	f.Add(message([]byte{aliveType}, fields{"Incarnation": 1, "Node": "x#1", "Addr": []byte{1}, "Meta": []byte("\xff\xdf\x7f\xff\xff\xff"), "Vsn": goodVersions}))
	f.Add(append([]byte{pingType}, hugeText...))
	f.Add(append([]byte{userType, serfJoinType}, hugeText...))
	f.Add(append([]byte("\x00\x81\xa1x"), bytes.Repeat([]byte{0x91}, 60_000)...))
	f.Fuzz(func(t *testing.T, packet []byte) {
		survives(t, func(to *memoryPort) {
			to.receive(&memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(to.at), Timestamp: time.Now()})
		})
	})
}

// FuzzStream is FuzzPacket for an incoming connection.
func FuzzStream(f *testing.F) {
	state := []byte{stateType}
	serfState := message([]byte{2}, fields{"LTime": 3, "StatusLTimes": fields{"x": 2}, "LeftMembers": []string{"x"}})
	f.Add(aPing)
	f.Add(append(message(state, fields{"Nodes": 1, "UserStateLen": len(serfState)}, aNode(goodVersions)), serfState...))
	f.Add(message(state, fields{"Nodes": 1}, aNode([]byte{1})))
	f.Add(message(state, []any{1, 0, true}, []any{"x", "", 1, "", 1, 0, []byte{1, 5, 2, 2, 5}}))
	f.Add(message(state, fields{"Nodes": 1 << 20}))
	f.Add(append(message(state, fields{"Nodes": 1}), "\x81\xa4Meta\xdb\xff\xff\xff\xff"...))
	f.Add(message([]byte{userType}, fields{"UserMsgLen": 1 << 60}))
	f.Add(compressed(nil))
	f.Fuzz(func(t *testing.T, stream []byte) {
		send := func(conn net.Conn) {
			go func() { _, _ = conn.Write(stream) }()
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
		survives(t, func(to *memoryPort) {
			near, far := net.Pipe()
			go to.accept(far, func() {})
			send(near)
		})
	})
}

// The answer to a dial is checked like what others send first.
func TestAnswerIsScreened(t *testing.T) {
	peer, err := net.Listen("tcp", newIP()+":0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	defer func() { _ = peer.Close(); <-done }()
	go func() {
		defer close(done)
		for conn, err := peer.Accept(); err == nil; conn, err = peer.Accept() {
			_, _ = conn.Write(message([]byte{stateType}, fields{"Nodes": 1}, aNode([]byte{1})))
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	}()
	r := run(t, testConfig("a", newIP(), peer.Addr().String()))
	eventually(t, "the state is refused", func() bool { return strings.Contains(finding.Sentence(r.JoinProblem()), "has 1 protocol versions") })
}
