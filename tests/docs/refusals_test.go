package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// takesPlainLock matches the commands after which a script relies on a plain lock.
var takesPlainLock = regexp.MustCompile(`raftlock (acquire|hold|renew) |/locks/(acquire|renew)|RaftLock/(Acquire|Renew)`)

// refused matches the agent's refusal. Only "make release-check STEPS=clients" has grpcurl, and elsewhere its absence is the failure.
var refused = regexp.MustCompile(`(?i)denied|not.held|grpcurl: (command )?not found`)

// A reader copies an example into a script without "set -e", and the agent refuses the lock. The script must not
// do its work. The reference pages bring in the help texts.
func TestNoExampleWorksAfterARefusal(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	const rules = "rules: [{locks: ready, who: anyone, may: [take]}, {who: anyone, may: [read]}]" // devagent takes "ready"
	if err := os.WriteFile(policy, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	agent := devagent.Start(t, bin, "--policy-file", policy)
	const work = "echo the work is done"
	tried := 0
	for _, page := range pages(t) {
		for _, b := range blocks(page, read(t, page)) {
			for _, command := range statements(b) {
				// The rehearsal of install.md is typed by hand, and has no work.
				if !takesPlainLock.MatchString(command) || strings.Contains(command, "acquire rehearsal") {
					continue
				}
				script := strings.Replace(command, `echo "deploying"`, work, 1)
				if !strings.Contains(script, work) {
					script += "\n" + work
				}
				cmd := exec.Command("sh", "-c", "BUILD=7 token=7 owner=me me=$$\n"+script)
				cmd.Env = agent.Env()
				out, err := ends(cmd)
				tried++
				if err == nil || !refused.Match(out) || strings.Contains(string(out), "the work is done") {
					t.Errorf("%s should stop with the refusal: %v\n%s\n%s", b, err, script, out)
				}
			}
		}
	}
	if tried < 15 {
		t.Errorf("only %d examples found", tried)
	}
}

// statements returns the commands of a block, each with the lines that are joined to it.
func statements(b block) (all []string) {
	for _, line := range strings.Split(joinedLine.ReplaceAllString(b.text, "$1 "), "\n") {
		if command, typed := strings.CutPrefix(line, "$ "); typed || b.language == "sh" || b.language == "yaml" {
			all = append(all, command)
		}
	}
	return all
}

var joinedLine = regexp.MustCompile(`(?:\\|(&&))\n`)
