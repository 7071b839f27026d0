package docs

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/names"
)

const jsonPage, jsonCode = "docs/openapi.yaml", "uds/httpapi"

// The limits in the OpenAPI file are those of the code.
func TestJSONBoundsAreTheCode(t *testing.T) {
	page := read(t, jsonPage)
	value := func(file, name string) int { return sourceValue(t, filepath.Join(jsonCode, file), name) }
	ttlMin, ttlMax := time.Duration(value("bodies.go", "ttlMin")), time.Duration(value("bodies.go", "ttlMax"))
	lagMax := time.Duration(sourceValue(t, "agent/cluster/leader/lag.go", "lagMax"))
	for _, want := range []string{
		fmt.Sprintf("maxLength: %d\n", names.BytesMax),
		"at most " + byteSize(value("bodies.go", "metadataBytesMax")),
		fmt.Sprintf(" %d ms to %v h", ttlMin.Milliseconds(), ttlMax.Hours()),
		fmt.Sprintf("maximum: %d\n", value("bodies.go", "versionLimit")-1),
		fmt.Sprintf("minimum: 1, maximum: %d}", value("reads.go", "limitMax")),
		"413 a body of more than " + byteSize(value("handler.go", "bodyBytesMax")),
		fmt.Sprintf("more than %v s", lagMax.Seconds()),
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%s does not say %q", jsonPage, want)
		}
	}
}
