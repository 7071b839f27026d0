package gossip

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/serf/serf"
)

// Size limits for an agent's gossip tags. At these sizes, the tags still fit into the 512 bytes
// that memberlist allows per node.
const (
	nameBytesMax    = 128
	addressBytesMax = 140
	idBytesMax      = 64
)

// Keys of the tags. They are short, because they count towards the 512 bytes. Unknown
// tags are ignored, because newer agents may have more of them.
const (
	tagName        = "n"
	tagIncarnation = "i"
	tagStarted     = "t"
	tagAddress     = "p"
	tagServerID    = "s"
	tagClusterID   = "c"
	tagRole        = "r"
	tagKeys        = "k"
	tagExpect      = "e"
	tagInitial     = "f"
	tagJoinList    = "j"
)

// These roles are published. Which agents vote is decided by Raft's configuration. Newer agents
// may publish other roles; these are ignored.
const (
	roleForwarder = "forwarder" // the agent is configured never to vote
	roleNoRaft    = "no-raft"   // it runs no Raft server now, but the leader may change that
)

// metadata is what an agent publishes in its Serf tags.
type metadata struct {
	name        string
	incarnation uint64
	// started is the wall clock time of the start, in unix milliseconds. It is used
	// only to find the newest start of an agent. The incarnations cannot show that,
	// because they are random.
	started             int64
	address             string
	serverID, clusterID string
	forwarder, noRaft   bool
	keys                keyIDs
	expect              int
	// initial is a checksum of --initial, and joinList one of the join targets.
	initial, joinList uint32
}

func (c metadata) tags() map[string]string {
	tags := map[string]string{
		tagName:        c.name,
		tagIncarnation: strconv.FormatUint(c.incarnation, 16),
		tagStarted:     strconv.FormatInt(c.started, 36),
		tagAddress:     c.address,
	}
	for key, value := range map[string]string{tagServerID: c.serverID, tagClusterID: c.clusterID, tagKeys: string(c.keys)} {
		if value != "" {
			tags[key] = value
		}
	}
	if c.expect != 0 {
		tags[tagExpect] = strconv.Itoa(c.expect)
	}
	if c.initial != 0 {
		tags[tagInitial] = strconv.FormatUint(uint64(c.initial), 16)
	}
	if c.joinList != 0 {
		tags[tagJoinList] = strconv.FormatUint(uint64(c.joinList), 16)
	}
	if c.forwarder {
		tags[tagRole] = roleForwarder
	} else if c.noRaft {
		tags[tagRole] = roleNoRaft
	}
	return tags
}

// node returns the agent's Serf node name. It includes the incarnation, so each restart is a new
// node. Otherwise memberlist would refuse a changed address until it had declared the old node
// dead.
//
// Danger: the name must not contain a slash. Serf dials a failed node as NAME/ADDRESS,
// and memberlist cuts this text at the first slash. So a node with a slash in its name
// would never be reconnected.
func (c metadata) node() string {
	return c.name + "#" + strconv.FormatUint(c.incarnation, 16)
}

// readMetadata parses and validates a member's tags, which are untrusted input.
func readMetadata(m *serf.Member) (metadata, error) {
	c := metadata{
		name:      m.Tags[tagName],
		address:   m.Tags[tagAddress],
		serverID:  m.Tags[tagServerID],
		clusterID: m.Tags[tagClusterID],
		forwarder: m.Tags[tagRole] == roleForwarder,
		noRaft:    m.Tags[tagRole] == roleNoRaft,
		keys:      readKeyIDs(m.Tags[tagKeys]),
	}
	c.expect, _ = strconv.Atoi(m.Tags[tagExpect])                 // optional
	joinList, _ := strconv.ParseUint(m.Tags[tagJoinList], 16, 32) // optional
	initial, _ := strconv.ParseUint(m.Tags[tagInitial], 16, 32)   // optional
	c.initial, c.joinList = uint32(initial), uint32(joinList)
	var err error
	if c.incarnation, err = strconv.ParseUint(m.Tags[tagIncarnation], 16, 64); err != nil {
		return metadata{}, errors.New("the member's incarnation tag is not a number")
	}
	if c.started, err = strconv.ParseInt(m.Tags[tagStarted], 36, 64); err != nil {
		return metadata{}, errors.New("the member's start time tag is not a number")
	}
	switch {
	case !isName(c.name):
		return metadata{}, errors.New("the member's name tag is not a valid agent name")
	case c.node() != m.Name:
		return metadata{}, errors.New("the member's Serf node name does not match its tags")
	case !isAddress(c.address):
		return metadata{}, errors.New("the member's peer address is not host:port")
	case !isID(c.serverID), !isID(c.clusterID):
		return metadata{}, errors.New("the member's server id and cluster id must each be at most 64 visible ASCII characters")
	}
	return c, nil
}

func isName(name string) bool {
	return name != "" && len(name) <= nameBytesMax && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == '/' || r == ' ' || !unicode.IsPrint(r) })
}

func isAddress(address string) bool {
	if !isVisibleASCII(address, addressBytesMax) {
		return false
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || !isHost(host) || isWildcard(host) {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0
}

// isID validates a server or cluster id. Empty is valid, and means not assigned yet.
func isID(id string) bool { return isVisibleASCII(id, idBytesMax) }

// isVisibleASCII accepts only ASCII characters that are visible, so no spaces.
func isVisibleASCII(text string, bytesMax int) bool {
	return len(text) <= bytesMax && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}
