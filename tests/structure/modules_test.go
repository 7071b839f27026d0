package structure

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Decision 0001 has the reason. A go.sum also names a version that only a dependency requires.
func TestNoModuleNamesTheUnapprovedRaft(t *testing.T) {
	for _, file := range mustFiles(t) {
		if !strings.HasSuffix(file, "go.sum") {
			continue
		}
		if text, err := os.ReadFile(filepath.Join(root, file)); err != nil {
			t.Fatal(err)
		} else if strings.Contains(string(text), "github.com/hashicorp/raft v1.8.0") {
			t.Errorf("%s has hashicorp/raft v1.8.0, which is not approved for our builds: use v1.7.3", file)
		}
	}
}
