package docs

import (
	"path"
	"regexp"
	"slices"
	"testing"
)

// An agent does not start with a setting that it does not know, so a new setting needs a place in the table.
func TestRollbackNamesTheSettingsThatAReleaseLacks(t *testing.T) {
	commits := map[string]string{"0.5.0": "364d5165", "0.4.0": "cc8e7cf0", "0.3.0": "44f275b2", "0.2.0": "1f140e07", "0.1.0": "46062b7"}
	settings := regexp.MustCompile("`--([a-z-]+)[^`]*` \\| `(RAFTLOCK_\\w+)`").FindAllStringSubmatch(read(t, "docs/reference-sidecar.md"), -1)
	table := rows(read(t, "docs/rollback.md"))
	if len(settings) == 0 || len(table) != len(commits) {
		t.Fatalf("found %d settings, and %d rows for %d releases", len(settings), len(table), len(commits))
	}
	variables := regexp.MustCompile(`RAFTLOCK_\w+`)
	patterns := []string{"test"} // no cluster runs with it
	for _, row := range table {
		for _, m := range marked.FindAllStringSubmatch(row[1], -1) {
			patterns = append(patterns, m[1])
		}
		known := variables.FindAllString(read(t, "tests/released/testdata/"+commits[row[0]]+".txt"), -1)
		for _, m := range settings {
			name, variable := m[1], m[2]
			listed := slices.ContainsFunc(patterns, func(pattern string) bool {
				ok, err := path.Match(pattern, name)
				return ok && err == nil
			})
			if !listed && !slices.Contains(known, variable) {
				t.Errorf("docs/rollback.md does not say that %s lacks the setting %s", row[0], name)
			}
		}
	}
}
