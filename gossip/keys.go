package gossip

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"
)

// Each agent gossips the ids of its keys. They show an administrator which agents have a new key,
// and show agents which peers can decrypt their packets.
const (
	keyIDBytes = 4
	keysMax    = 4
)

// keyIDs is an agent's key ids, concatenated in binary, keyIDBytes each. Text would take more than
// twice as much of the limited tag space.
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

// readKeyIDs parses the key ids tag. It ignores ids beyond keysMax, which a later release may send.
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
		if keys := packKeyIDs(p.guard.Keys()); keys != p.metadata().keys {
			p.publish(func(c *metadata) { c.keys = keys })
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// getsPlaintext reports whether to send a node unencrypted packets: only if plaintext is allowed,
// and the node's tags show no key in common with this agent. Packets to unknown nodes are
// encrypted.
func (p *Pool) getsPlaintext(node string) bool {
	return p.cfg.Plaintext && p.view.Load().cannotUnseal[node]
}

// withoutCommonKey returns those of the named agents that cannot exchange packets with one that has these keys.
// With certificates, they still connect over TCP.
func (p *Pool) withoutCommonKey(keys keyIDs, names []string) (found []string) {
	if keys == "" || p.cfg.Plaintext {
		return nil
	}
	for _, m := range p.view.Load().members {
		if slices.Contains(names, m.Name) && !keys.shares(m.keys) {
			found = append(found, m.Name)
		}
	}
	return found
}
