package gossip

// This file keeps from memberlist and Serf what no agent sends. They trust lengths, and inflate without a limit, so
// one such message could crash an agent. Agents send no compressed or labelled messages, no nested compound
// messages, and none of Serf's events, queries and relays.

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// The first byte of memberlist's messages.
const (
	pingType         = 0
	indirectPingType = 1
	ackType          = 2
	suspectType      = 3
	aliveType        = 4
	deadType         = 5
	stateType        = 6
	compoundType     = 7
	userType         = 8
	nackType         = 11
	checksumType     = 12
	errorType        = 13
)

// The first byte of Serf's messages, inside a message of userType.
const (
	serfLeaveType = 0
	serfJoinType  = 1
)

const (
	// checksumBytes is the size of checksumType and its CRC-32.
	checksumBytes = 5
	// versionBytes is how many protocol versions a node has.
	versionBytes = 6
	// streamBytesMax limits what a connection carries in one direction. A pool of 5,000 needs about 2 MB.
	streamBytesMax = 32 << 20
	// stateNodesMax limits the nodes of one state, for which memberlist reserves memory in advance.
	stateNodesMax = 100_000
)

// errNotGossip means that a connection begins with something that no agent sends.
var errNotGossip = errors.New("the port answers, but is not a gossip port")

// isAgentsPacket reports whether a packet has only kinds of messages that agents send.
func isAgentsPacket(packet []byte) bool {
	if len(packet) >= checksumBytes && packet[0] == checksumType {
		packet = packet[checksumBytes:]
	}
	if len(packet) < 2 || packet[0] != compoundType {
		return isAgentsMessage(packet)
	}
	// A count, a length of two bytes for each message, and the messages.
	start := 2 + 2*int(packet[1])
	if start > len(packet) {
		return false
	}
	for lengths, rest := packet[2:start], packet[start:]; len(lengths) > 0; lengths = lengths[2:] {
		length := int(binary.BigEndian.Uint16(lengths))
		if length > len(rest) || !isAgentsMessage(rest[:length]) {
			return false
		}
		rest = rest[length:]
	}
	return true
}

func isAgentsMessage(message []byte) bool {
	if len(message) < 2 {
		return false
	}
	switch message[0] {
	case pingType, indirectPingType, ackType, nackType, suspectType, aliveType, deadType:
		return true
	case userType:
		return message[1] == serfJoinType || message[1] == serfLeaveType && isPlainLeave(message[2:])
	}
	return false
}

// isPlainLeave refuses a leave that prunes its node, for which Serf sleeps while it holds its lock.
func isPlainLeave(encoded []byte) bool {
	var leave struct { // Serf's messageLeave
		LTime uint64
		Node  string
		Prune bool
	}
	return codec.NewDecoder(bytes.NewReader(encoded), new(codec.MsgpackHandle)).Decode(&leave) == nil && !leave.Prune
}

// nodeScreen implements memberlist.AliveDelegate. Only with such a delegate does memberlist check the number of a
// node's versions before it reads them.
type nodeScreen struct{}

func (nodeScreen) NotifyAlive(node *memberlist.Node) error {
	if len(node.Meta) > memberlist.MetaMaxSize {
		return fmt.Errorf("its tags have %d bytes, but at most %d are allowed", len(node.Meta), memberlist.MetaMaxSize)
	}
	return nil
}

// screenedConn checks a connection's only incoming message before memberlist reads it. The check is part of the
// first Read, so memberlist's deadline covers it.
type screenedConn struct {
	net.Conn
	checked io.Reader // nil before the first Read
	err     error
}

func (c *screenedConn) Read(p []byte) (int, error) {
	if c.checked == nil {
		var seen bytes.Buffer
		limited := io.LimitReader(c.Conn, streamBytesMax)
		c.err = checkStream(bufio.NewReader(io.TeeReader(limited, &seen)))
		c.checked = io.MultiReader(&seen, limited)
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.checked.Read(p)
}

func checkStream(stream *bufio.Reader) error {
	kind, err := stream.ReadByte()
	switch {
	case err != nil:
		return err
	case kind == stateType:
		return checkState(codec.NewDecoder(stream, new(codec.MsgpackHandle)))
	case kind == pingType, kind == ackType, kind == errorType:
		return nil
	}
	return errNotGossip
}

// stateHeader and stateNode have the fields of memberlist's pushPullHeader and pushNodeState in the same order, so
// that any encoding gives both the same values.
type (
	stateHeader struct {
		Nodes, UserStateLen int
		Join                bool
	}
	stateNode struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       memberlist.NodeStateType
		Vsn         []byte
	}
)

// checkState reads the nodes of a full state (push/pull). memberlist reads their versions without a check.
func checkState(from *codec.Decoder) error {
	var header stateHeader
	if err := from.Decode(&header); err != nil {
		return err
	}
	if header.Nodes > stateNodesMax {
		return fmt.Errorf("the gossip state has %d nodes, but at most %d are allowed", header.Nodes, stateNodesMax)
	}
	for range header.Nodes {
		var node stateNode
		if err := from.Decode(&node); err != nil {
			return err
		}
		if len(node.Vsn) < versionBytes {
			return fmt.Errorf("a node in the gossip state has %d protocol versions, but needs %d", len(node.Vsn), versionBytes)
		}
	}
	return nil
}
