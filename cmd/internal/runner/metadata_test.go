//go:build linux || darwin

package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestHolderHasTheMetadatasPIDIfItsAgentSeesNone(t *testing.T) {
	metadata := map[string]string{"pid": "7", "command": "job"}
	for want, l := range map[string]raftlock.LockInfo{
		`"job" (pid 42) of "ann" `: {Owner: "ann", Command: "job", PID: 42, Metadata: metadata},
		`"job" (pid 7) of "ann" `:  {Owner: "ann", Command: "job", Metadata: metadata},
		`"ann" with token`:         {Owner: "ann", Metadata: metadata}, // of another tenant
	} {
		if got := holderOf(l); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestMetadataHasOnlyTheProgramsName(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "my tools")
	for _, program := range []string{"my tools/nightly report", "env=prod/a=b"} {
		if err := os.Mkdir(filepath.Dir(program), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(program, nil, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]string{
		"g++":                       "g++",
		"/not/yet/größe.sh":         "größe.sh",
		"/not/yet@2/12:00/job":      "job",
		"nightly report":            "nightly report",
		"./my tools/nightly report": "nightly report",
		"env=prod/a=b":              "a=b",

		"dump -psecret":               "",
		"\n dump\t-psecret":           "",
		"dump\u00a0-psecret":          "",
		"/bin/dump -pse/cret":         "",
		"/bin/dump -p/../secret":      "",
		"my tools/dump -psecret":      "",
		"curl https://me:secret@host": "",

		"my tools/not-yet":          "",
		"PASSWORD=secret":           "",
		"PASSWORD=se/cret":          "",
		"PASSWORD=se cret dump":     "",
		"-psecret":                  "",
		"-pse/cret":                 "",
		"dump,-p,secret":            "",
		"./dump<<<se/cret":          "",
		"postgres://me:se/cret@h/d": "",
		"me/secret@host":            "",
		"":                          "",
	} {
		if got := ProcessMetadata(command)["command"]; got != want {
			t.Errorf("%q is shown as %q, want %q", command, got, want)
		}
	}
}

func TestAdviceForACommandLineCanBePasted(t *testing.T) {
	const line = `echo "$RAFTLOCK_TOKEN" $(echo early) 'a\b'`
	_, err := lookup(line)
	_, word, _ := strings.Cut(lookupError(line, err).Error(), "write sh -c ")
	if got, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+word).Output(); err != nil || string(got) != line {
		t.Errorf("a shell reads %s as %q: %v", word, got, err)
	}
}
