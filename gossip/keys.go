package gossip

import (
	"context"
	"encoding/hex"
	"strings"
)

// Each agent tells the others the ids of its keys, so that an administrator can see which
// agents have a new key already, and so that agents know who can open a sealed packet.
const (
	keyIDBytes = 4
	keysMax    = 4
)

// keyIDs has the ids of an agent's keys, each with keyIDBytes bytes. The text form would
// take more than twice the space, and the tags have little.
type keyIDs string

// packKeyIDs takes the ids as text. It skips invalid ones.
func packKeyIDs(ids []string) keyIDs {
	var packed strings.Builder
	for _, id := range ids {
		if b, err := hex.DecodeString(id); err == nil && len(b) == keyIDBytes {
			packed.Write(b)
		}
	}
	return readKeyIDs(packed.String())
}

// readKeyIDs reads a tag. A later release may have more keys; only the first ones count.
func readKeyIDs(tag string) keyIDs {
	whole := len(tag) - len(tag)%keyIDBytes
	return keyIDs(tag[:min(whole, keysMax*keyIDBytes)])
}

// texts returns the ids as text, or nil if there are none.
func (k keyIDs) texts() (ids []string) {
	for ; k != ""; k = k[keyIDBytes:] {
		ids = append(ids, hex.EncodeToString([]byte(k[:keyIDBytes])))
	}
	return ids
}

// shares reports whether two agents have a key in common.
func (k keyIDs) shares(other keyIDs) bool {
	for ; k != ""; k = k[keyIDBytes:] {
		for rest := other; rest != ""; rest = rest[keyIDBytes:] {
			if k[:keyIDBytes] == rest[:keyIDBytes] {
				return true
			}
		}
	}
	return false
}

// watchKeys tells the other agents when the keys of this one change.
func (p *Pool) watchKeys(ctx context.Context) {
	for {
		changed := p.guard.Changed()
		if keys := packKeyIDs(p.guard.Keys()); keys != p.card().keys {
			p.publish(func(c *card) { c.keys = keys })
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// getsPlaintext reports whether packets for a node are not sealed. This is so if agents
// without a key are accepted, and the node says that it has none of this agent's keys.
// Until the node has said something, its packets are sealed.
func (p *Pool) getsPlaintext(node string) bool {
	return p.cfg.Plaintext && p.view.Load().cannotUnseal[node]
}
