package fence

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// An application's tests of fenced code run twice against one store, with the setup of docs/testing.md.
func TestFencedTestsPassTwice(t *testing.T) {
	needs.Long(t)
	t.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar"))
	page, err := os.ReadFile(filepath.Join(root, "docs", "testing.md"))
	must(t, err)
	for name, start := range map[string]func(testing.TB) store{
		"PostgreSQL": func(t testing.TB) store { return startPostgres(t) }, "MariaDB": startMySQL, "Redis": startRedis,
	} {
		t.Run(name, func(t *testing.T) {
			setup := regexp.MustCompile(`(?m)^\| [^|]*` + name + "[^|]*\\| `(.*?)`").FindSubmatch(page)
			if setup == nil {
				t.Fatal("the page has no row for this store")
			}
			s := start(t)
			c, resource, clear := s.connect(t), "report", string(setup[1])+";"
			if s.Kind == redis {
				resource, clear = "{report}:fence", string(setup[1])
			}
			for run := range 2 {
				agent := raftlocktest.Start(t)
				for write := range 2 {
					lock := agent.Hold("report")
					token, err := lock.Token()
					must(t, err)
					if write == 0 {
						if run > 0 { // the fence is as strict as ever
							c.expect(stale, s.alone(resource, token))
							c = s.connect(t) // that transaction has failed
						}
						c.run(clear)
					}
					c.run(s.alone(resource, token))
					must(t, lock.Unlock(t.Context()))
				}
			}
		})
	}
}
