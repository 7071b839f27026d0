package session

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// process is a process that opened or joined a session. The Host's mutex guards it.
type process struct {
	peer Peer
	// keyHash identifies the process if the kernel cannot. It is 0 if there is no key, or none is
	// needed.
	keyHash uint64
	// id identifies the process in the Raft log. It is unique within the session, even across
	// agents and agent restarts.
	id       uint64
	exited   bool
	lastBeat time.Duration // the newest clock reading in its heartbeats
	// stream is the stream on which the process joined, or nil. answered is true once the join was
	// answered on that stream.
	stream   *stream
	answered bool
	over     chan struct{} // closed when its join was refused
}

func (h *Host) newProcess(peer Peer, key []byte) *process {
	// Ids start at the random incarnation and are stride apart, so they do not collide with ids
	// from other runs that are still in the state.
	const stride = 0x9e3779b97f4a7c15
	h.processes++
	return &process{peer: peer, keyHash: keyHash(peer, key), id: h.cfg.Incarnation + h.processes*stride, over: make(chan struct{})}
}

// command returns the process's record for the Raft log. Even an unidentified process needs a
// record, because the session ends when its last recorded process is removed.
func (p *process) command() *command.Process {
	c := proto.CloneOf(p.peer.Process())
	if p.keyHash != 0 {
		// Clear InitialNamespace. Otherwise an agent, of any version, could compare the hash with a
		// real pidfd inode and conclude that the process is dead.
		c.PidfdInode, c.InitialNamespace = p.keyHash, false
	}
	c.Id = p.id
	return c
}

// identified reports whether the kernel identifies the peer's process uniquely.
func identified(peer Peer) bool {
	c := peer.Process()
	return c.GetBootId() != "" && (c.GetPidfdInode() != 0 || c.GetPid() != 0 && c.GetStartTicks() != 0)
}

// keyBytesMin is the minimum length of a process key. Shorter keys are ignored.
const keyBytesMin = 16

// keyHash returns a substitute for the pidfd inode of a process that the kernel cannot identify, or
// 0 if the key is not used. The hash includes the user and the PID, so both must be the same on a
// resume. Its top bit is set, so it cannot equal a real inode.
func keyHash(peer Peer, key []byte) uint64 {
	c := peer.Process()
	if len(key) < keyBytesMin || c.GetBootId() == "" || identified(peer) {
		return 0
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "raftlock process key\x00%s\x00%d\x00%s", peer.Identity(), c.GetPid(), key))
	return binary.BigEndian.Uint64(sum[:]) | 1<<63
}

// is reports whether p is the process that has connected as peer and sent this key.
func (p *process) is(peer Peer, key []byte) bool {
	return p.peer.Same(peer) || p.keyHash != 0 && p.keyHash == keyHash(peer, key)
}

// bound reports whether the session must end with its stream. That is so if the process has neither
// a key nor a known identity, because a resume could not be verified.
func (p *process) bound() bool { return p.keyHash == 0 && !identified(p.peer) }

// beat stores the timestamp of the process's heartbeat. The process and the agent share a clock, so
// a timestamp in the future is clamped to now.
func (p *process) beat(reading uint64, now time.Duration) {
	p.lastBeat = max(p.lastBeat, min(time.Duration(min(reading, 1<<62)), now))
}

// processes returns the known processes of s. The one that opened s comes first, even after its
// exit.
func (s *session) processes() []*process { return append([]*process{s.opener}, s.joined...) }

// Knows reports whether a session is attached here, or is being attached.
func (h *Host) Knows(id ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sessions[id] != nil
}

// streams returns all streams of s.
func (s *session) streams() (out []*stream) {
	if s.stream != nil {
		out = append(out, s.stream)
	}
	for _, p := range s.processes() {
		if p.stream != nil {
			out = append(out, p.stream)
		}
	}
	return out
}

func ended(why api.Reason) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Ended{Ended: &api.Ended{Reason: why}}}
}
