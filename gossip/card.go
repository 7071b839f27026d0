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

// Limits on the contents of a card. Even if every field has its full length, a card
// fits into the 512 bytes that memberlist allows for the tags of a node.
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
)

// These roles are published. Which agents vote is decided by Raft's configuration. Newer agents
// may publish other roles; these are ignored.
const (
	roleForwarder = "forwarder" // the agent is configured never to vote
	roleNoRaft    = "no-raft"   // it runs no Raft server now, but the leader may change that
)

// A card is the metadata that an agent publishes in its Serf tags.
type card struct {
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
}

func (c card) tags() map[string]string {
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
	if c.forwarder {
		tags[tagRole] = roleForwarder
	} else if c.noRaft {
		tags[tagRole] = roleNoRaft
	}
	return tags
}

// node returns the name that the agent has in Serf. It contains the incarnation, so
// that each start of the agent is a new node. With the same name an agent could not
// return at a new address at once: memberlist refuses that until it is sure that the
// old node is dead.
//
// Danger: the name must not contain a slash. Serf dials a failed node as NAME/ADDRESS,
// and memberlist cuts this text at the first slash. So a node with a slash in its name
// would never be reconnected.
func (c card) node() string {
	return c.name + "#" + strconv.FormatUint(c.incarnation, 16)
}

// readCard reads the card of a member and checks it. The member may be anybody, so
// nothing in the card can be trusted.
func readCard(m *serf.Member) (card, error) {
	c := card{
		name:      m.Tags[tagName],
		address:   m.Tags[tagAddress],
		serverID:  m.Tags[tagServerID],
		clusterID: m.Tags[tagClusterID],
		forwarder: m.Tags[tagRole] == roleForwarder,
		noRaft:    m.Tags[tagRole] == roleNoRaft,
		keys:      readKeyIDs(m.Tags[tagKeys]),
	}
	var err error
	if c.incarnation, err = strconv.ParseUint(m.Tags[tagIncarnation], 16, 64); err != nil {
		return card{}, errors.New("its incarnation tag is not a number")
	}
	if c.started, err = strconv.ParseInt(m.Tags[tagStarted], 36, 64); err != nil {
		return card{}, errors.New("its start time tag is not a number")
	}
	switch {
	case !isName(c.name):
		return card{}, errors.New("its name tag is not a valid agent name")
	case c.node() != m.Name:
		return card{}, errors.New("its node name does not match its tags")
	case !isAddress(c.address):
		return card{}, errors.New("its peer address is not host:port")
	case !isID(c.serverID), !isID(c.clusterID):
		return card{}, errors.New("its server id or cluster id is invalid")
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

// isID also accepts an empty id, which means that there is none yet.
func isID(id string) bool { return isVisibleASCII(id, idBytesMax) }

// isVisibleASCII accepts only ASCII characters that are visible, so no spaces.
func isVisibleASCII(text string, bytesMax int) bool {
	if len(text) > bytesMax {
		return false
	}
	for i := range len(text) {
		if text[i] <= ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}
