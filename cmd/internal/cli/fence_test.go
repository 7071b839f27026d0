package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// Package tests/fence tries the files on real servers.
func TestFencePrintsTheStoresFile(t *testing.T) {
	for store, file := range map[string]string{"postgres": "postgres.sql", "mysql": "mysql.sql", "mariadb": "mysql.sql", "redis": "redis.lua", "valkey": "redis.lua"} {
		want, err := os.ReadFile("fences/" + file)
		if code, out, note := typed("fence", store); err != nil || code != 0 || out != string(want) || note != "" {
			t.Errorf("%s: %v, %d, %q, %.60q", store, err, code, note, out)
		}
	}
	for _, args := range []string{"", "sqlite", "mysql redis"} {
		if code, out, note := typed(strings.Fields("fence " + args)...); code != exitcode.Usage || out != "" || !strings.Contains(note, "one of mariadb, mysql, postgres, redis, valkey") {
			t.Errorf("%q: %d, %q, %q", args, code, out, note)
		}
	}
}

// People paste the files into string literals, and send them through drivers that look for placeholders.
func TestFencesHaveNothingThatToolsReplace(t *testing.T) {
	const (
		inLiterals   = "`" + `|\\|"""|[$#]\{`
		placeholders = `[?%{}]|\$[$\d]|[^:]:\w|@\w`
	)
	for store, pattern := range map[string]string{"postgres": inLiterals + "|" + placeholders, "mysql": inLiterals + "|" + placeholders, "redis": inLiterals} {
		_, out, _ := typed("fence", store)
		if found := regexp.MustCompile(pattern).FindAllString(out, -1); found != nil {
			t.Errorf("the fence for %s has %q", store, found)
		}
	}
}
