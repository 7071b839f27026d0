package sidecar

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/typed"
)

// try runs the command with these environment variables and this standard file.
func try(environment map[string]string, standard string, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	cmd := newCommandWith(environment, standard)
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	cmd.SetArgs(args)
	code = execute(context.Background(), cmd)
	return code, out.String(), errs.String()
}

func written(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sidecar.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const good = `# a comment
name: file
data-dir: /f
socket-group: 1000
join: [a, "b:1"]
initial:
  - one
  - two
  - three
expect: 3
insecure-plaintext: true
election-timeout: 2s
role: auto
`

func TestFileCountsLeast(t *testing.T) {
	path := written(t, good)
	f := newFlags()
	s := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.register(s)
	if err := s.Parse([]string{"--name", "flag", "--config", path}); err != nil {
		t.Fatal(err)
	}
	read, _, err := load(s, map[string]string{"RAFTLOCK_NAME": "variable", "RAFTLOCK_DATA_DIR": "/v", "RAFTLOCK_JOIN": "c"}, f.origins, "")
	if err != nil || read != path {
		t.Fatal(read, err)
	}
	o := f.opt
	if o.Name != "flag" || o.DataDir != "/v" || strings.Join(o.Join, " ") != "c" || strings.Join(o.Initial, "|") != "one|two|three" ||
		o.Expect != 3 || !o.InsecurePlaintext || o.ElectionTimeout != 2*time.Second || o.SocketGroup != "1000" {
		t.Errorf("%+v", o)
	}
	for flag, want := range map[string]string{"name": "--name", "data-dir": "RAFTLOCK_DATA_DIR", "expect": path + ":10", "bind": ""} {
		if f.origins[flag] != want {
			t.Errorf("%s is from %q, want %q", flag, f.origins[flag], want)
		}
	}
}

func TestAStartLogsWhatOverridesTheFile(t *testing.T) {
	path := written(t, "zone: hunter2\nlimit-rate: 50\nname: same\n")
	env := map[string]string{"RAFTLOCK_ZONE": "hunter3", "RAFTLOCK_NAME": "same"}
	_, _, log := try(env, "", "--config", path, "--limit-rate", "5", "--log-level", "info", "--dev", "--dev-dir", "/dev/null/x") // the start fails
	for _, want := range []string{"setting=zone by=RAFTLOCK_ZONE file=" + path + ":1\n", "setting=limit-rate by=--limit-rate file=" + path + ":2\n"} {
		if !strings.Contains(log, want) || strings.Count(log, "overrides") != 2 || strings.Contains(log, "hunter") {
			t.Errorf("got %q, want %q and no value", log, want)
		}
	}
}

func TestFileMistakes(t *testing.T) {
	for _, c := range []struct {
		name string
		text string
		want string // the text after the path
	}{
		{"nothing", "", ""},
		{"a comment", "# nothing\n", ""},
		{"dashes", "---\n", ""},
		{"dashes at the end", "expect: 1\n---\n# the end\n---\n", ""},
		{"an empty document first", "---\n# header\n---\nexpct: 3\n", ":4: expct: no such setting"},
		{"a document after an empty one", "name: x\n---\n---\nexpect: 1\n", ":3: a second document begins"},
		{"an alias", "name: &n x\ninitial: [*n]\nexpect: 1\n", ""},
		{"a key that is near", "\nexpct: 3\n", ":2: expct: no such setting: the keys are the flags that raftlock-sidecar --help lists; did you mean expect?"},
		{"a key with letters left out", "datadir: /x\n", "did you mean data-dir?"},
		{"the beginning of a key", "data: /x\n", "did you mean data-dir or data-dir-size?"},
		{"a key that is not", "frobnicate: 3\n", ":1: frobnicate: no such setting: the keys are the flags"},
		{"twice, in two spellings", "data-dir: /a\nDATA_DIR: /b\n", ":2: DATA_DIR: given twice, first in line 1: keep one"},
		{"twice", "expect: 3\nname: x\nexpect: 5\n", ":3: expect: given twice, first in line 1: keep one"},
		{"a word for a number", "expect: five\n", `:1: expect: "five" is not a whole number: write digits alone, as in 5`},
		{"a number with separators", "limit-rate: 20.000\n", `:1: limit-rate: "20.000" has separators: write the digits alone`},
		{"a number that may be octal", "peer-port: 07750\n", `:1: peer-port: "07750" begins with 0, so it may be octal: remove the leading zeros, as in 7750`},
		{"a word for a truth", "insecure-plaintext: maybe\n", `:1: insecure-plaintext: "maybe" is neither true nor false: write one of these`},
		{"a truth for a word", "name: true\n", `:1: name: "true" is not text; if you mean this word, put it between quotes`},
		{"no unit", "election-timeout: 5\n", `:1: election-timeout: "5" has no unit: write 5s for seconds, or 5ms for milliseconds`},
		{"another unit", "election-timeout: 5x\n", `"5x" is not a length of time: write a number and its unit, such as 500ms`},
		{"no value", "name:\n", ":1: name: the value is missing"},
		{"a word for a bound", "limit-rate: fast\n", `:1: limit-rate: "fast" is not a whole number: write digits alone, as in 5; "off" means no limit`},
		{"bounds", "limit-rate: off\nlimit-burst: off\nlimit-concurrent: 7\n", ""},
		{"a word for a delay", "replace-after: never\n", `:1: replace-after: "never" is not a length of time: write a number and its unit, such as 500ms, 5s or 1m30s; "off" means never`},
		{"no delay", "replace-after: off\nzone: a\n", ""},
		{"a list for a word", "name: [a]\n", ":1: name: expected one value"},
		{"a mapping for a word", "name: {a: b}\n", ":1: name: expected one value"},
		{"a mapping for a list", "join: {a: b}\n", ":1: join: the value is a mapping: write a list, such as [a, b]"},
		{"a tab", "initial:\n\t- a\n", "has a tab"},
		{"an equals sign", "name: x\nexpect=3\n", ":2: this is not valid YAML"},
		{"no space", "name: x\nexpect:3\n", ":2: this is not valid YAML"},
		{"no blank in the only line", "data-dir:/x\n", ":1: expected lines of the form key: value, with a space after the colon"},
		{"an indented key", "name: x\n  expect: 3\n", ":2: this is not valid YAML"},
		{"another encoding", "expect: 3\n# f\xfcr host1\n", ":2: the line is not UTF-8"},
		{"a list of lists", "join: [[a]]\n", ":1: join: expected one value"},
		{"a list", "- name\n", ":1: expected lines of the form key: value"},
		{"two documents", "name: x\n---\nname: y\n", ": a second document begins"},
		{"no YAML", "name: [\n", ": this is not valid YAML"},
		{"not allowed in the file", "dev: true\n", ":1: dev: not allowed in the file: use the flag --dev"},
		{"itself", "config: x\n", ":1: config: not allowed in the file"},
		{"a key that is no word", "[a]: x\n", "a key must be a word"},
		{"an overridden value", "expect: five\n", ":1: expect: "},
		{"too many mistakes", strings.Repeat("x: y\n", 50), ": and 40 more"},
		{"a merge", "a: &a {name: x}\n<<: *a\n", ":2: <<: no such setting"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := written(t, c.text)
			code, out, errs := try(nil, "", "config", "check", "--config", path, "--expect", "1")
			if c.want == "" {
				if code != 0 || out != path+": ok\n" || errs != "" {
					t.Errorf("%d, %q, %q", code, out, errs)
				}
				return
			}
			if code != 64 || !strings.Contains(errs, path) || !strings.Contains(errs, c.want) {
				t.Errorf("%d, %q; want %q", code, errs, c.want)
			}
		})
	}
}

// All mistakes in the file are reported at once, even in settings that a variable
// overrides.
func TestFileMistakesAreToldTogether(t *testing.T) {
	path := written(t, "expect: x\nnam: y\njoin: {a: b}\nelection-timeout: 1\n")
	code, _, errs := try(map[string]string{"RAFTLOCK_ELECTION_TIMEOUT": "2s", "RAFTLOCK_PEER_PORT": "x", "RAFTLOCK_JOIN": "a"}, "", "config", "check", "--config", path)
	for _, want := range []string{":1: expect", ":2: nam: no such setting", ":3: join", ":4: election-timeout", "RAFTLOCK_PEER_PORT"} {
		if code != 64 || !strings.Contains(errs, want) {
			t.Errorf("%d, %q lacks %q", code, errs, want)
		}
	}
}

func TestWarningsHaveNoSecret(t *testing.T) {
	_, _, errs := try(nil, "", "config", "check", "--config", written(t, "expect: 1\nmetrics-locks: {a: 'jobs/*;rlt_secretsecret'}\n"))
	if !strings.Contains(errs, "is taken literally") || strings.Contains(errs, "secretsecret") {
		t.Errorf("got %q", errs)
	}
}

// Settings that a flag overrides keep the flag's value. The file's value is only checked.
func TestCoveredSettingsAreOnlyLookedAt(t *testing.T) {
	path := written(t, "expect: 3\njoin: [b]\nelection-timeout: 9s\n")
	_, out, errs := try(nil, "", "config", "show", "--config", path, "--expect", "1", "--join", "a", "--election-timeout", "2s")
	for _, want := range []string{"expect: 1 # --expect\n", "join: [a] # --join\n", "election-timeout: 2s # --election-timeout\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q, %q lacks %q", out, errs, want)
		}
	}
}

func TestWhichFileIsRead(t *testing.T) {
	standard, other := written(t, "name: standard\n"), written(t, "name: other\n")
	absent := filepath.Join(t.TempDir(), "absent.yaml")
	for _, c := range []struct {
		name      string
		variable  string
		standard  string
		args      []string
		code      int
		wantName  string
		wantInErr string
	}{
		{"the standard one", "", standard, nil, 0, "standard", ""},
		{"none", "", absent, []string{"--name", "flag"}, 0, "flag", ""},
		{"by flag", "", standard, []string{"--config", other}, 0, "other", ""},
		{"by variable", other, standard, nil, 0, "other", ""},
		{"none is wanted", other, standard, []string{"--config=", "--name", "flag"}, 0, "flag", ""},
		{"not the standard one for --dev", "", standard, []string{"--dev", "--dev-dir", "x", "--name", "flag"}, 0, "flag", ""},
		{"another one for --dev", "", standard, []string{"--dev", "--dev-dir", "x", "--config", other}, 0, "other", ""},
		{"one that is not there", "", standard, []string{"--config", absent}, 64, "", absent},
		{"a directory", "", standard, []string{"--config", t.TempDir()}, 64, "", "not a regular file"},
		{"one that is too long", "", standard, []string{"--config", written(t, strings.Repeat("#", 1<<20+1))}, 64, "", "larger than 1 MiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, out, errs := try(map[string]string{"RAFTLOCK_CONFIG": c.variable}, c.standard, append([]string{"config", "show"}, c.args...)...)
			if code != c.code || !strings.Contains(out, c.wantName) || !strings.Contains(errs, c.wantInErr) {
				t.Errorf("%d, %q, %q", code, out, errs)
			}
		})
	}
}

func FuzzFile(f *testing.F) {
	for _, seed := range []string{good, "a: &a [*a]", "? [x]\n: y", "name: !!binary x", "<<: {a: b}", "join: [\x00]", "name: *x"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		flags := newFlags()
		s := pflag.NewFlagSet("test", pflag.ContinueOnError)
		flags.register(s)
		_ = setFromFile(s, "x", string(text), flags.origins) // only a panic would be an error here
	})
}

// A shell exports RAFTLOCK_SOCKET so that clients find their agent. If the file of
// another agent sets its own path, the variable does not change that. If the file sets
// none, the variable counts, and errors name it.
func TestClientsVariablesMoveNoAgent(t *testing.T) {
	path := written(t, "socket: /file.sock\nname: file\n")
	exported := map[string]string{"RAFTLOCK_SOCKET": "/clients.sock", "RAFTLOCK_ADMIN_SOCKET": "/clients.admin", "RAFTLOCK_NAME": "variable"}
	code, out, errs := try(exported, path, "config", "show")
	for _, want := range []string{"socket: /file.sock # " + path + ":1\n", "admin-socket: /clients.admin # RAFTLOCK_ADMIN_SOCKET\n", "name: variable # RAFTLOCK_NAME\n"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("%d, %s: no %q in %s", code, errs, want, out)
		}
	}
	if _, out, _ := try(exported, path, "config", "show", "--socket", "/flag.sock"); !strings.Contains(out, "socket: /flag.sock # --socket\n") {
		t.Errorf("the flag counts less: %s", out)
	}
	from := origins{"socket": "RAFTLOCK_SOCKET", "data-dir": "--data-dir"}
	inUse := fmt.Errorf("start: %w", typed.About("--socket", errors.New("in use")))
	const want = "RAFTLOCK_SOCKET: start: in use\n--data-dir is full\n--socket is only a word here"
	if got := from.addOrigins(errors.Join(inUse, errors.Join(typed.Flagf("--data-dir", "is full"), errors.New("--socket is only a word here")))); got.Error() != want {
		t.Errorf("%q", got)
	}
}
