package tenant

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestTheServersAuditLogSaysWhoForced(t *testing.T) {
	needs.Long(t)
	c := startCluster(t, 1, map[string]string{"shop": "locks: [both/]", "bank": "locks: [both/]"})
	server, path := c.servers[0], filepath.Join(c.Dir, "audit.log")
	server.Flags = append(server.Flags, "--audit-log", path)
	server.Restart(t)
	c.sidecar("shop", "a").lock("x", longTTL)
	c.sidecar("bank", "b").expect(0, "", "admin", "force-release", "x", "--now", "--yes", "--why", "in a hurry")
	want := regexp.MustCompile(`"tenant-force","lock":"both/x",.*"user":"administrator@bank/b","tenant":"bank","sidecar":"bank/b","address":"127\.[\d.:]+","reason":"NOW","detail":"in a hurry"`)
	await(t, "the line", func() bool {
		log, _ := os.ReadFile(path)
		return want.Match(log)
	})
}
