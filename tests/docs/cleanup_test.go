package docs

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestCleanupGuide(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	r := newReader(t)
	if out, err := ends(r.command("for n in 1 2 3; do raftlock acquire order/$n --owner job-7 --ttl 24h; done")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, b := range runBy(t, "docs/cleanup.md", t.Name()) {
		for _, e := range exchanges(b.text) {
			examples{}.await(t, r.command, e)
		}
	}
	if out, err := ends(r.command("raftlock run --try order/1 -- true")); err != nil {
		t.Errorf("the lock is not free: %v\n%s", err, out)
	}
}
