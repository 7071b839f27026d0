package sidecar

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// The output of show is a settings file with the same meaning. So every flag can be a key
// in the file, except those in notInFile.
func TestShowIsAFile(t *testing.T) {
	args := []string{"config", "show", "--config", written(t, good), "--http", "127.0.0.1:80", "--log-format", "json"}
	code, first, errs := try(nil, "", args...)
	if code != 0 {
		t.Fatal(code, errs)
	}
	again := written(t, first)
	code, second, errs := try(nil, "", "config", "show", "--config", again)
	if code != 0 {
		t.Fatal(code, errs)
	}
	values := func(text string) (lines []string) {
		for line := range strings.Lines(text) {
			value, _, _ := strings.Cut(line, " #")
			lines = append(lines, strings.TrimSpace(value))
		}
		return lines[1:]
	}
	if a, b := strings.Join(values(first), "\n"), strings.Join(values(second), "\n"); a != b {
		t.Errorf("%s\nbecame\n%s", a, b)
	}
	f := newFlags()
	s := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.register(s)
	s.VisitAll(func(flag *pflag.Flag) {
		for _, elsewhere := range append(notInFile, emptyIsAValue) { // see TestAnEmptyPrefixIsAValue
			if flag.Name == elsewhere {
				return
			}
		}
		if !strings.Contains(second, "\n"+flag.Name+": ") || !strings.Contains(second, again+":") {
			t.Errorf("%s is no key", flag.Name)
		}
	})
}

// Without a prefix, a tenant's sidecar adds the tenant's. With an empty one, it adds none.
func TestAnEmptyPrefixIsAValue(t *testing.T) {
	for _, c := range []struct {
		env  map[string]string
		args []string
		want string
	}{
		{map[string]string{"RAFTLOCK_TOKEN": "17"}, nil, ""}, // under raftlock run
		{nil, []string{"--prefix", ""}, `prefix: "" # --prefix`},
		{map[string]string{"RAFTLOCK_PREFIX": ""}, nil, `prefix: "" # RAFTLOCK_PREFIX`},
		{nil, []string{"--config", written(t, `prefix: ""`)}, `prefix: "" # `},
	} {
		code, out, errs := try(c.env, "", append([]string{"config", "show"}, c.args...)...)
		if code != 0 || errs != "" || strings.Contains(out, "\nprefix:") != (c.want != "") || !strings.Contains(out, c.want) {
			t.Errorf("%+v: %d, %q, %q", c, code, out, errs)
		}
	}
}

func TestShowTellsOrigins(t *testing.T) {
	path := written(t, "expect: 3\n")
	code, out, errs := try(map[string]string{"RAFTLOCK_LOG_LEVEL": "debug"}, "", "config", "show", "--config", path, "--dev", "--dev-dir", "/tmp/x", "--name", "n")
	for _, want := range []string{"# file read: " + path, "name: n # --name\n", "log-level: debug # RAFTLOCK_LOG_LEVEL\n",
		"expect: 3 # " + path + ":1\n", "data-dir: /tmp/x/data # --dev\n", "role: auto # default\n"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("%d, %q, %q lacks %q", code, out, errs, want)
		}
	}
}

// check finds everything that a start would refuse, and starts nothing.
func TestCheckJudgesAsAStartDoes(t *testing.T) {
	dir := t.TempDir() + "/none"
	code, _, errs := try(nil, "", "config", "check", "--dev", "--dev-dir", dir, "--log-level", "loud", "--election-timeout", "1ms")
	if code != 64 || !strings.Contains(errs, "--log-level") || !strings.Contains(errs, "--election-timeout") {
		t.Errorf("%d, %q", code, errs)
	}
	if code, out, errs := try(nil, "", "config", "check", "--dev", "--dev-dir", dir); code != 0 || out != "no file was read; flags and variables: ok\n" {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory was made")
	}
	if code, _, errs := try(nil, "", "config", "frob"); code != 64 || !strings.Contains(errs, "frob") {
		t.Errorf("%d, %q", code, errs)
	}
}

// A start creates the directories above the data directory, unless something else is in their place.
func TestCheckFindsADataDirThatCannotBeCreated(t *testing.T) {
	dir, file := t.TempDir(), written(t, "")
	if err := os.Symlink("nowhere", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for path, obstacle := range map[string]string{dir + "/a/b/c": "", file: file, file + "/a/b": file, dir + "/link/a": dir + "/link"} {
		code, _, errs := try(nil, "", "config", "check", "--expect", "1", "--data-dir", path)
		if obstacle == "" && code != 0 || obstacle != "" && (code != 64 || !strings.Contains(errs, obstacle+" is not a directory")) {
			t.Errorf("%s: got status %d and %q", path, code, errs)
		}
	}
}

// Some values can be read but make no sense. The error must name the place where the
// value was set.
func TestCheckNamesTheOrigin(t *testing.T) {
	path := written(t, "expect: 3\npeer-port: 99999\nsocket-group: no-such-group\nrole: x\n")
	code, _, errs := try(map[string]string{"RAFTLOCK_BIND": "here", "RAFTLOCK_ROLE": "voter"}, "", "config", "check", "--config", path, "--expect", "4")
	for _, want := range []string{"  " + path + ":2: --peer-port 99999", "  " + path + `:3: --socket-group "no-such-group"`,
		"  RAFTLOCK_BIND: --bind ", "  RAFTLOCK_ROLE: --role ", "  --expect 4"} {
		if code != 64 || !strings.Contains(errs, want) {
			t.Errorf("%d, %q lacks %q", code, errs, want)
		}
	}
}

// check reads the policy too: mistakes have their lines, and what was hardly meant is a
// warning. A relative path in the settings file is relative to that file.
func TestCheckReadsThePolicy(t *testing.T) {
	policy := written(t, "rules:\n- lock: x\n  who: anyone\n  may: [take]\n")
	settings := filepath.Join(filepath.Dir(policy), "settings.yaml")
	if err := os.WriteFile(settings, []byte("policy-file: "+filepath.Base(policy)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, errs := try(nil, "", "config", "check", "--config", settings)
	if code != 64 || !strings.Contains(errs, policy+`:2: unknown key "lock": the keys here are locks, may, who`) {
		t.Errorf("%d, %q", code, errs)
	}
	policy = written(t, "rules:\n- who: user:no-such-user\n  may: [take]\n")
	code, _, errs = try(nil, "", "config", "check", "--expect", "1", "--policy-file", policy)
	if code != 0 || !strings.Contains(errs, policy+":2: user:no-such-user does not exist on this host") {
		t.Errorf("%d, %q", code, errs)
	}
	policy = written(t, "rules:\n- {locks: a/*, who: anyone, may: read}\n- {locks: a/b/*, who: user:7, may: take}\n")
	code, _, errs = try(nil, "", "config", "check", "--expect", "1", "--policy-file", policy)
	if want := "warning: " + policy + ":3: this rule never decides anything"; code != 0 || !strings.Contains(errs, want) {
		t.Errorf("got status %d and %q, want 0 and %q", code, errs, want)
	}
	policy = written(t, "rules:\n- locks: bank/*, ci/*\n  who: anyone\n  may: []\n")
	code, out, errs := try(nil, "", "config", "check", "--expect", "1", "--policy-file", policy)
	if code != 0 || out != policy+": ok\n" || !strings.Contains(errs, "warning: "+policy+`:2: "bank/*, ci/*" probably matches nothing`) {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	code, _, errs = try(nil, "", "config", "check", "--policy-file", policy+".old")
	if code != 64 || !strings.Contains(errs, "--policy-file") || !strings.Contains(errs, "no such file") {
		t.Errorf("%d, %q", code, errs)
	}
}

func TestExposedKeyFileIsRefused(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "rl") // TMPDIR may be private
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := keyIn(t, dir, "cluster.key")
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(path, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{{"config", "check"}, {"--dev", "--dev-dir", t.TempDir()}} {
		code, _, errs := try(map[string]string{"RAFTLOCK_KEY_FILE": path}, "", command...)
		if code != 64 || !strings.Contains(errs, "RAFTLOCK_KEY_FILE: --key-file "+path+": every user of this host can read") {
			t.Errorf("%s: %d, %q", command, code, errs)
		}
	}
}

func TestWhatCountsAsAContainer(t *testing.T) {
	pod := map[string]string{"KUBERNETES_SERVICE_HOST": "10.0.0.1"}
	for _, c := range []struct {
		name   string
		parent int
		env    map[string]string
		paths  []string
		want   bool
	}{
		{"the main process", 0, nil, nil, true},
		{"docker run --init", 1, nil, []string{"/.dockerenv"}, true},
		{"podman run --init", 1, nil, []string{"/run/.containerenv"}, true},
		{"a pod's shell", 1, pod, nil, true},
		{"a host's init", 1, nil, nil, false},
		{"systemd in a container", 1, nil, []string{"/.dockerenv", "/run/systemd/system"}, false},
		{"a login in a container", 77, pod, []string{"/.dockerenv"}, false},
	} {
		if got := hasOwnFiles(c.parent, c.env, func(path string) bool { return slices.Contains(c.paths, path) }); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestCompletion(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if code, out, errs := try(nil, "", "completion", shell); code != 0 || !strings.Contains(out, "raftlock-sidecar") {
			t.Errorf("%s: %d, %q", shell, code, errs)
		}
	}
	if code, _, errs := try(nil, "", "completion", "tcsh"); code != 64 || !strings.Contains(errs, "tcsh") {
		t.Errorf("an unknown shell: %d, %q", code, errs)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--role", ""}, "auto\nforwarder\ntenant\n:4\n"},
		{[]string{"config", "check", "--expect", ""}, "1\n3\n5\n:4\n"},
		{[]string{"--log-format", ""}, "text\njson\n:4\n"},
		{[]string{"--election-timeout", ""}, ":4\n"},
		{[]string{"--data-dir", ""}, ":16\n"}, // offer directories
		{[]string{"--config", ""}, "yaml\nyml\n:8\n"},
		{[]string{"--socket", ""}, ":0\n"}, // offer files
	} {
		if _, out, errs := try(nil, "", append([]string{"__complete"}, c.args...)...); out != c.want {
			t.Errorf("%q completes %q, want %q (%s)", c.args, out, c.want, errs)
		}
	}
}
