package docs

import (
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/tests/released"
)

// An agent does not start with a setting that it does not know, so a new setting needs a place in the table.
func TestRollbackNamesTheSettingsThatAReleaseLacks(t *testing.T) {
	settings := regexp.MustCompile("`--([a-z-]+)[^`]*` \\| `(RAFTLOCK_\\w+)`").FindAllStringSubmatch(read(t, "docs/reference-sidecar.md"), -1)
	table := rows(read(t, "docs/upgrade.md"))
	if len(settings) == 0 || len(table) != len(released.All()) {
		t.Fatalf("found %d settings, and %d rows for %d releases", len(settings), len(table), len(released.All()))
	}
	variables := regexp.MustCompile(`RAFTLOCK_\w+`)
	patterns := []string{"test"} // no cluster runs with it
	for _, row := range table {
		for _, m := range marked.FindAllStringSubmatch(row[1], -1) {
			patterns = append(patterns, m[1])
		}
		release, err := released.Find(row[0])
		if err != nil {
			t.Fatal(err)
		}
		known := variables.FindAllString(read(t, release.ListingFile(".")), -1)
		for _, m := range settings {
			name, variable := m[1], m[2]
			listed := slices.ContainsFunc(patterns, func(pattern string) bool {
				ok, err := path.Match(pattern, name)
				return ok && err == nil
			})
			if !listed && !slices.Contains(known, variable) {
				t.Errorf("docs/upgrade.md does not say that %s lacks the setting %s", row[0], name)
			}
		}
	}
}

// If a package rejects the settings, it leaves the old agent running, and needrestart must not stop that.
func TestUpgradeSuspendsNeedrestart(t *testing.T) {
	commands := regexp.MustCompile("`([^`\n]*)apt install ").FindAllStringSubmatch(read(t, "docs/upgrade.md"), -1)
	if len(commands) < 2 {
		t.Errorf("docs/upgrade.md has %d commands with apt, want one to upgrade and one to roll back", len(commands))
	}
	for _, command := range commands {
		if command[1] != "NEEDRESTART_SUSPEND=1 " {
			t.Errorf("docs/upgrade.md: %s lacks NEEDRESTART_SUSPEND=1", command[0])
		}
	}
}
