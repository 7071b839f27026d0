package docs

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const jsonPage, jsonCode = "docs/openapi.yaml", "uds/httpapi"

// The limits in the OpenAPI file are those of the code.
func TestJSONBoundsAreTheCode(t *testing.T) {
	page := read(t, jsonPage)
	value := func(file, name string) int { return sourceValue(t, filepath.Join(jsonCode, file), name) }
	ttlMin, ttlMax := time.Duration(value("decode.go", "ttlMin")), time.Duration(value("decode.go", "ttlMax"))
	lagMax := time.Duration(sourceValue(t, "agent/cluster/leader/lag.go", "lagMax"))
	for _, want := range []string{
		fmt.Sprintf("maxLength: %d\n", value("decode.go", "nameBytesMax")),
		"at most " + byteSize(value("decode.go", "metadataBytesMax")),
		fmt.Sprintf(" %d ms to %v h", ttlMin.Milliseconds(), ttlMax.Hours()),
		fmt.Sprintf("maximum: %d\n", value("decode.go", "versionLimit")-1),
		fmt.Sprintf("minimum: 1, maximum: %d}", value("reads.go", "limitMax")),
		"413 a body of more than " + byteSize(value("handler.go", "bodyBytesMax")),
		fmt.Sprintf("more than %v s", lagMax.Seconds()),
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%s does not say %q", jsonPage, want)
		}
	}
}
