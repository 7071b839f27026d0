package schematest

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"
)

// Kubernetes refuses to change these fields, so the manifests apply over those of the previous release
// only while they stay as they are. Change a sum only with an upgrade step in the changelog.
func TestImmutableFieldsOfReleasedManifests(t *testing.T) {
	for _, c := range []struct {
		kind, name string
		path       []any
		sum        string
	}{
		{"Service", "raftlock", []any{"spec", "clusterIP"}, "f2953d29"},
		{"StatefulSet", "raftlock", []any{"spec", "serviceName"}, "7043baa6"},
		{"StatefulSet", "raftlock", []any{"spec", "podManagementPolicy"}, "bb5593e7"},
		{"StatefulSet", "raftlock", []any{"spec", "selector"}, "d128e198"},
		{"StatefulSet", "raftlock", []any{"spec", "volumeClaimTemplates"}, "ae6dcb6f"},
		{"DaemonSet", "raftlock-node", []any{"spec", "selector"}, "0107d89d"},
		{"PriorityClass", "raftlock-node", []any{"value"}, "52a5d4a0"},
	} {
		text, err := json.Marshal(at(find(t, c.kind, c.name).content, c.path...))
		if sum := sha256.Sum256(text); err != nil || fmt.Sprintf("%x", sum[:4]) != c.sum {
			t.Errorf("%s %s: %v has changed (%x, %v): %s", c.kind, c.name, c.path, sum[:4], err, text)
		}
	}
}
