package docs

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// "make release-check STEPS=clients" runs this, with grpcurl and protoc on the PATH.
func TestGRPCPage(t *testing.T) {
	needs.Only(t, "protocols")
	steps := runBy(t, "docs/grpc.md", t.Name())
	if len(steps) == 0 {
		t.Fatal("docs/grpc.md has no block for this test")
	}
	r := newReader(t)
	for _, b := range steps {
		runs[b.language](r, t, b)
	}
}
