package membership

import (
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// When a cluster's voters are lost, a new cluster (its *child*) can be recovered from its
// state (package agent/cluster/recovery). The child's id is derived from the parent's, so any
// agent that sees both ids knows which cluster was replaced:
//
//	6f1c0ffee0ddf00d6f1c0ffee0ddf00d               a cluster
//	6f1c0ffee0ddf00d6f1c0ffee0ddf00d-1-9c41d7e0    its child
//	6f1c0ffee0ddf00d6f1c0ffee0ddf00d-2-07b3aa15    the child's child
//
// A backup can be restored in a cluster of another founding, as on new hosts. The child then replaces both clusters. Its
// id ends with the first digits of the backup's, which its own children keep. It has no room for more than two foundings.
//
//	27b0a5e1c3d94f6827b0a5e1c3d94f68-3-5d2e8c116f1c0ffee0ddf00d    restored from a backup of the child's child

// The lengths, in hex digits, of a founded cluster's id, of the random end of a child's, and of the part that names a
// backup's founding.
const foundedDigits, randomDigits, adoptedDigits = 32, 8, 16

// lineage is what a cluster's id says.
type lineage struct {
	// founded is the id of the founded cluster from which the agents come.
	founded string
	// adopted is the beginning of the id of another founded cluster, from which a restored backup came. It may be empty.
	adopted    string
	generation int
}

func lineageOf(clusterID string) lineage {
	if parts := strings.Split(clusterID, "-"); len(parts) == 3 {
		if n, err := strconv.Atoi(parts[1]); err == nil && n > 0 {
			l := lineage{founded: parts[0], generation: n}
			if len(parts[2]) == randomDigits+adoptedDigits {
				l.adopted = parts[2][randomDigits:]
			}
			return l
		}
	}
	return lineage{founded: clusterID}
}

// meets reports whether the two have a founding in common.
func (l lineage) meets(other lineage) bool {
	return l.founded == other.founded || l.adopts(other) || other.adopts(l)
}

func (l lineage) adopts(other lineage) bool {
	return l.adopted != "" && (l.adopted == other.adopted || strings.HasPrefix(other.founded, l.adopted))
}

// ChildID generates the id of a cluster that replaces parent, and begins with a state of the cluster source. That is
// empty if there is no state. rand must be cryptographic.
func ChildID(parent, source string, rand io.Reader) (string, error) {
	var random [randomDigits / 2]byte // distinguishes two recoveries of the same cluster
	if _, err := io.ReadFull(rand, random[:]); err != nil {
		return "", fmt.Errorf("generate a random id: %w", err)
	}
	p, s := lineageOf(parent), lineageOf(source)
	switch {
	case s.adopted != "" && !strings.HasPrefix(p.founded, s.adopted):
		p.adopted = s.adopted // the older of the two, which all clusters with these locks share
	case s.founded != p.founded && len(s.founded) == foundedDigits:
		p.adopted = s.founded[:adoptedDigits]
	}
	return fmt.Sprintf("%s-%d-%s%s", p.founded, max(p.generation, s.generation)+1, hex.EncodeToString(random[:]), p.adopted), nil
}

// Related reports whether two different clusters go back to the same founding.
func Related(one, other string) bool {
	return one != other && one != "" && other != "" && lineageOf(one).meets(lineageOf(other))
}

// Descends reports whether cluster was recovered from earlier, directly or through several
// recoveries. Ids do not name their parents, so it is also true for a later generation of another branch.
func Descends(cluster, earlier string) bool {
	return Related(cluster, earlier) && Generation(cluster) > Generation(earlier)
}

// IsChild reports whether a cluster was made by a recovery or a restore.
func IsChild(cluster string) bool { return Generation(cluster) > 0 }

// Generation returns the number of recoveries and restores between a cluster's founding and the cluster. Of two
// foundings, it takes the one with more.
func Generation(cluster string) int { return lineageOf(cluster).generation }

// withoutLost drops each cluster from which another one in the list was recovered.
func withoutLost(clusters []string) []string {
	return slices.DeleteFunc(slices.Clone(clusters), func(id string) bool {
		return slices.ContainsFunc(clusters, func(other string) bool { return Descends(other, id) })
	})
}
