package fence

import (
	"fmt"
	"os"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

// These tests follow the manual on servers that have something to lose.

// A Redis with data keeps it, and its newest token, if it crashes right after the manual's steps.
func TestRedisKeepsItsData(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	h := devagent.NewServerHome(t)
	// The delay makes the rewrite take two seconds, as a large one would.
	s, server := startRedisIn(t, h, "--rdb-key-save-delay", "2000")
	c := s.connect(t)
	c.run(`EVAL "for i = 1, 1000 do redis.call('SET', i, i) end" 0`)

	p := &project{t: t, dir: t.TempDir(), site: site{env: []string{"PATH=" + os.Getenv("PATH")}}}
	client := fmt.Sprintf("redis-cli() { command %q -s %q \"$@\"; }\n", s.Client[0], s.Socket)
	for token := 41; token <= 42; token++ {
		p.succeeds(client + blocks(t, reference, "Turn on the append-only file", 1)[0])
		c.run(s.alone("fence", token))
	}
	must(t, server.Kill())
	must(t, os.Remove(s.Socket))

	s, _ = startRedisIn(t, h, "--appendonly", "yes", "--appendfsync", "always")
	c = s.connect(t)
	if got := c.run("DBSIZE"); got != "1001" {
		t.Errorf("%s of 1001 keys are left", got)
	}
	c.expect(stale, s.alone("fence", 41))
}
