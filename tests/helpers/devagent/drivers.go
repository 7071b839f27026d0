package devagent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// JavaClassPath returns a class path with what "make java-driver" has built, and with the libraries
// that the client's adapters need. root is the module's directory.
func JavaClassPath(t testing.TB, root string) string {
	t.Helper()
	target := filepath.Join(root, "sdk", "java", "target")
	path := []string{filepath.Join(target, "classes"), filepath.Join(target, "test-classes")}
	for _, library := range []string{
		"net/javacrumbs/shedlock/shedlock-core/7.*", "org/slf4j/slf4j-api/2.*",
		"org/springframework/integration/spring-integration-core/6.*",
	} {
		jars, _ := filepath.Glob(filepath.Join(root, ".bin", "maven", library, "*[0-9].jar"))
		if len(jars) == 0 {
			t.Fatalf("make java-driver has not downloaded %s", library)
		}
		path = append(path, jars[0])
	}
	return strings.Join(path, ":")
}

// NeedsDriver leaves out the test unless "make node-driver" or "make java-driver" has run. client is node or java.
func NeedsDriver(t testing.TB, root, client string) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(root, ".bin", "drivers", client)); err != nil {
		needs.LeaveOut(t, map[string]string{"node": "Node.js", "java": "Java"}[client]+" (make "+client+"-driver)")
	}
}
