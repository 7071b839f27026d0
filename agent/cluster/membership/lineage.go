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

// ChildID generates the id of a cluster recovered from parent. rand must be cryptographic.
func ChildID(parent string, rand io.Reader) (string, error) {
	var suffix [4]byte // distinguishes two recoveries of the same cluster
	if _, err := io.ReadFull(rand, suffix[:]); err != nil {
		return "", fmt.Errorf("generate a random id: %w", err)
	}
	family, generation := lineage(parent)
	return fmt.Sprintf("%s-%d-%s", family, generation+1, hex.EncodeToString(suffix[:])), nil
}

// Descends reports whether cluster was recovered from earlier, directly or through several
// recoveries. Ids do not name their parents, so it is also true for a later generation of another branch.
func Descends(cluster, earlier string) bool {
	family, generation := lineage(cluster)
	earlierFamily, earlierGeneration := lineage(earlier)
	return cluster != "" && family == earlierFamily && generation > earlierGeneration
}

// IsChild reports whether a cluster was made by a recovery or a restore.
func IsChild(cluster string) bool { return Generation(cluster) > 0 }

// Generation returns the number of recoveries and restores between a cluster's founding and the cluster.
func Generation(cluster string) int {
	_, generation := lineage(cluster)
	return generation
}

// lineage splits a cluster id into the original cluster's id and the number of recoveries
// since.
func lineage(clusterID string) (family string, generation int) {
	parts := strings.Split(clusterID, "-")
	if len(parts) == 3 {
		if n, err := strconv.Atoi(parts[1]); err == nil && n > 0 {
			return parts[0], n
		}
	}
	return clusterID, 0
}

// withoutLost drops each cluster from which another one in the list was recovered.
func withoutLost(clusters []string) []string {
	return slices.DeleteFunc(slices.Clone(clusters), func(id string) bool {
		return slices.ContainsFunc(clusters, func(other string) bool { return Descends(other, id) })
	})
}
