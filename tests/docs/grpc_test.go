//go:build release

package docs

import "testing"

// "make grpc-test" runs this, with grpcurl and protoc on the PATH.
func TestGRPCPage(t *testing.T) {
	steps := runBy(t, "docs/grpc.md", t.Name())
	if len(steps) == 0 {
		t.Fatal("docs/grpc.md has no block for this test")
	}
	r := newReader(t)
	for _, b := range steps {
		runs[b.language](r, t, b)
	}
}
