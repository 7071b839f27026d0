package sidecar

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// values runs "config show" and returns the settings without their origins.
func values(t *testing.T, environment map[string]string, args ...string) map[string]string {
	t.Helper()
	code, out, errs := try(environment, "", append([]string{"config", "show"}, args...)...)
	if code != 0 {
		t.Errorf("%q: %d, %s", args, code, errs)
	}
	found := map[string]string{}
	for line := range strings.Lines(out) {
		setting, _, _ := strings.Cut(line, " #")
		key, value, _ := strings.Cut(setting, ": ")
		found[key] = strings.TrimSpace(value)
	}
	return found
}

// A value means the same whether it is typed as a flag, in a variable or in the file.
func TestOneMeaningInAllPlaces(t *testing.T) {
	for _, c := range []struct {
		setting, want string
		typed         []string
	}{
		{"expect", "3", []string{"3", " 3 ", "3\r", `"3"`, "'3'", "“3”", "03", "3e0", "0x3"}},
		{"limit-rate", "1000000", []string{"1000000", "1_000_000", "1e+06"}}, // the last is from Helm templates
		{"limit-rate", "off", []string{"off", "OFF"}},
		{"replace-after", "10m0s", []string{"10m", "10 min", "600s", "10 minutes"}},
		{"replace-after", "off", []string{"off", "OFF"}},
		{"election-timeout", "10s", []string{"10s", "10 s", "10sec", "10 Seconds", "10000ms"}},
		{"election-timeout", "1m30s", []string{"1m30s", "1m 30s", "1.5min", "90s"}},
		{"insecure-plaintext", "true", []string{"true", "True", "yes", "on", "1", "Y"}},
		{"insecure-plaintext", "false", []string{"false", "no", "OFF", "0"}},
		{"role", "forwarder", []string{"forwarder", "Forwarder", "FORWARDER"}},
		{"log-level", "warn", []string{"warn", "WARN", "warning", "Warning"}},
		{"log-format", "json", []string{"json", "JSON"}},
		{"join", "[a, 'b:1']", []string{"a,b:1", "a, b:1", "a b:1", "a,b:1,", "[a, b:1]", "[a b:1]", `["a", "b:1"]`, `"a","b:1"`, `"a,b:1"`, "'a,b:1'", "'a', 'b:1'"}},
		{"join", "['[::1]']", []string{"[::1]"}},
		{"socket", "/run/x.sock", []string{"/run/x.sock", "unix:///run/x.sock", "unix:/run/x.sock", "/run/x.sock\r"}},
		{"socket", "//run/x.sock", []string{"//run/x.sock"}}, // not the relative path run/x.sock
		{"http", "127.0.0.1:80", []string{"127.0.0.1:80"}},
		{"name", "a", []string{"a", `"a"`, " a\t", "\ufeffa"}},
		{"data-dir", "/d", []string{"/d", "/d\r", `"/d"`, "/d/"}},
	} {
		for _, text := range c.typed {
			if got := values(t, nil, "--"+c.setting+"="+text)[c.setting]; got != c.want {
				t.Errorf("--%s=%q is %s, want %s", c.setting, text, got, c.want)
			}
			if got := values(t, map[string]string{variable(c.setting): text})[c.setting]; got != c.want {
				t.Errorf("%s=%q is %s, want %s", variable(c.setting), text, got, c.want)
			}
			if strings.ContainsAny(text, "\r\t\"'[:") {
				continue // these have a special meaning in YAML
			}
			if got := values(t, nil, "--config", written(t, c.setting+": "+text+"\n"))[c.setting]; got != c.want {
				t.Errorf("%s: %s is %s, want %s", c.setting, text, got, c.want)
			}
		}
	}
}

// A file means the same in every encoding in which an editor may save it.
func TestFileAsSaved(t *testing.T) {
	const clean = "name: haus-ä\nexpect: 3\njoin:\n  - a\n  - b\n"
	saved := func(order binary.AppendByteOrder, text string) string {
		var out []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			out = order.AppendUint16(out, unit)
		}
		return string(out)
	}
	for name, text := range map[string]string{
		"clean":                 clean,
		"a byte-order mark":     "\ufeff" + clean,
		"Windows":               strings.ReplaceAll(clean, "\n", "\r\n"),
		"UTF-16, little endian": saved(binary.LittleEndian, "\ufeff"+clean),
		"UTF-16, big endian":    saved(binary.BigEndian, "\ufeff"+clean),
		"copied from a page":    strings.ReplaceAll(clean, " ", "\u00a0"),
		"keys in another case":  strings.NewReplacer("name", "Name", "expect", "EXPECT").Replace(clean),
		"keys as flags":         strings.NewReplacer("name", "--name", "expect", "--expect").Replace(clean),
		"a list in a line":      "name: haus-ä\nexpect: 3\njoin: a, b\n",
		"blanks at the ends":    strings.ReplaceAll(clean, "\n", "  \n"),
		"JSON":                  "{\n\t\"name\": \"haus-ä\",\n\t\"expect\": \"3\",\n\t\"join\": [\"a\", \"b\"]\n}\n",
	} {
		got := values(t, nil, "--config", written(t, text))
		if got["name"] != "haus-ä" || got["expect"] != "3" || got["join"] != "[a, b]" {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// state makes a directory that looks as if an agent had used it.
func state(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "server-id"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A failed stat shows neither that a directory has an agent's state, nor that it has none.
func TestDataDirIsNotGuessedAfterAFailedStat(t *testing.T) {
	t.Chdir(t.TempDir())
	// The null byte lets every stat fail, as a failing disk does.
	code, _, errs := try(nil, "", "config", "show", "--config", written(t, `data-dir: "da\0ta"`))
	if code == 0 || !strings.Contains(errs, "cannot find out where this agent's state is") || !strings.Contains(errs, "invalid argument") {
		t.Errorf("got the status %d and %q, want the error of stat", code, errs)
	}
}

// In whatever directory an agent is started, it finds its data or does not start. With an
// empty directory it could found a second cluster.
func TestDataDirIsFoundFromAnyFolder(t *testing.T) {
	home, here := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(here)
	path := written(t, "data-dir: data\n")
	beside := filepath.Join(filepath.Dir(path), "data")
	show := func() (string, string) {
		_, out, errs := try(nil, "", "config", "show", "--config", path)
		_, value, _ := strings.Cut(out, "data-dir: ")
		value, _, _ = strings.Cut(value, " ")
		return value, errs
	}
	if got, errs := show(); got != "" || !strings.Contains(errs, path+`:1: data-dir "data" is a relative path`) || !strings.Contains(errs, "data-dir: "+beside) {
		t.Errorf("a new directory: %q, %s", got, errs)
	}
	state(t, beside)
	if got, errs := show(); got != beside || errs != "" {
		t.Errorf("beside the file: %q, %s", got, errs)
	}
	state(t, "data") // where earlier releases looked
	if got, errs := show(); got != "" || !strings.Contains(errs, beside+" or "+here+"/data") {
		t.Errorf("two directories: %q, %s", got, errs)
	}
	if err := os.RemoveAll(beside); err != nil {
		t.Fatal(err)
	}
	if got, errs := show(); got != here+"/data" || !strings.Contains(errs, "warning: "+path+`:1: data-dir "data": this agent's state is in `+here) {
		t.Errorf("where the agent was started before: %q, %s", got, errs)
	}
	t.Chdir(filepath.Dir(path))
	if got, errs := show(); got != beside || errs != "" {
		t.Errorf("started beside the file: %q, %s", got, errs)
	}
}

func TestHomeFolder(t *testing.T) {
	home, here := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(here)
	for _, path := range []string{"~/x", "$HOME/x", "${HOME}/x"} {
		for place, got := range map[string]string{
			"flag":     values(t, nil, "--data-dir="+path)["data-dir"],
			"variable": values(t, map[string]string{"RAFTLOCK_DATA_DIR": path})["data-dir"],
			"file":     values(t, nil, "--config", written(t, "data-dir: "+path+"\n"))["data-dir"],
			"socket":   values(t, nil, "--socket="+path)["socket"],
		} {
			if got != home+"/x" {
				t.Errorf("%s: %s is %s", place, path, got)
			}
		}
	}
	for _, path := range []string{"~other/x", "$STATE/x"} {
		if code, _, errs := try(nil, "", "config", "check", "--data-dir", path); code != 64 || !strings.Contains(errs, path) || !strings.Contains(errs, "write the whole path") {
			t.Errorf("%s: %d, %s", path, code, errs)
		}
	}
	if code, _, errs := try(nil, "", "config", "check", "--expect", "1", "--data-dir", here+"/${NAME}"); code != 0 || !strings.Contains(errs, "variables are not replaced here") {
		t.Errorf("%d, %s", code, errs)
	}
	state(t, "~/x") // earlier releases made a directory with this name
	if got := values(t, nil, "--data-dir=~/x")["data-dir"]; got != here+"/~/x" {
		t.Errorf("an agent lost its data: %s", got)
	}
}

// Kubernetes sets variables for each Service, and one of them can have the name of a
// setting.
func TestServiceLinksAreNoSettings(t *testing.T) {
	links := map[string]string{
		"RAFTLOCK_PEER_PORT": "tcp://10.0.0.9:7950", "RAFTLOCK_PEER_SERVICE_HOST": "10.0.0.9", "RAFTLOCK_PEER_SERVICE_PORT": "7950",
		"RAFTLOCK_PEER_PORT_7950_TCP": "tcp://10.0.0.9:7950", "RAFTLOCK_PEER_PORT_7950_TCP_ADDR": "10.0.0.9", "RAFTLOCK_SOCKET_PORT": "udp://10.0.0.9:1",
	}
	code, out, errs := try(links, "", "config", "show")
	if code != 0 || !strings.Contains(out, "peer-port: 7950 # default") || strings.Count(errs, "\n") != 1 ||
		!strings.Contains(errs, "RAFTLOCK_PEER_PORT=tcp://10.0.0.9:7950 is ignored") || !strings.Contains(errs, "Service named raftlock-peer") || !strings.Contains(errs, "enableServiceLinks: false") {
		t.Errorf("%d, %s, %s", code, out, errs)
	}
}

func TestUnknownVariablesAreReported(t *testing.T) {
	for name, want := range map[string]string{
		"RAFTLOCK_DATADIR": "did you mean RAFTLOCK_DATA_DIR?", "RAFTLOCK_LOGLEVEL": "did you mean RAFTLOCK_LOG_LEVEL?",
		"RAFTLOCK_data_dir": "did you mean RAFTLOCK_DATA_DIR", "RAFTLOCK_EXPCT": "did you mean RAFTLOCK_EXPECT?",
		"RAFTLOCK_PEERS": "RAFTLOCK_PEERS is ignored: no setting has this name\n",
		// These belong to clients and to other programs.
		"RAFTLOCK_TOKEN": "", "RAFTLOCK_LOCK": "", "RAFTLOCK_PERMIT": "", "RAFTLOCK_RUNS": "", "RAFTLOCK_SIDECAR": "", "DATADIR": "",
	} {
		code, _, errs := try(map[string]string{name: "x"}, "", "config", "check", "--expect", "1")
		if code != 0 || !strings.Contains(errs, want) || want == "" && errs != "" {
			t.Errorf("%s: %d, %q; want %q", name, code, errs, want)
		}
	}
}

func TestUTF32IsNeverMisread(t *testing.T) {
	saved := func(order binary.ByteOrder, text string) string {
		raw, _ := binary.Append(nil, order, []rune(text))
		return written(t, string(raw))
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		for _, text := range []string{"name: a\n", "\ufeffname: a\n", "\ufeff# Zürich\nname: a\n", "# ü\nname: a\n# ü\n", "name: grüße\n"} {
			if code, _, errs := try(nil, saved(order, text), "config", "show"); code == 0 || !strings.Contains(errs, "is not UTF-8") {
				t.Errorf("%q in %v: %d, %s", text, order, code, errs)
			}
		}
	}
}

func TestSettingsThatEndWithinACharacterAreRefused(t *testing.T) {
	path := written(t, "\xff\xfe#\x00\n\x00#")
	if code, _, errs := try(nil, path, "config", "show"); code == 0 || !strings.Contains(errs, ":2: the line is not UTF-8, or has a damaged character") {
		t.Errorf("%d, %s", code, errs)
	}
}

func TestAMisspeltProtectiveVariableIsAnError(t *testing.T) {
	policy := written(t, "rules: [{who: anyone, may: read}]\n")
	for _, c := range []struct {
		variable, file, says string
		code                 int
	}{
		{"RAFTLOCK_POLICY", "", "RAFTLOCK_POLICY: no setting has this name: write RAFTLOCK_POLICY_FILE", 64},
		{"RAFTLOCK_AUDITLOG", "", "write RAFTLOCK_AUDIT_LOG", 64},
		{"RAFTLOCK_POLICY", "policy-file: " + policy, "warning: RAFTLOCK_POLICY is ignored", 0},
		{"RAFTLOCK_BIN", "", "warning: RAFTLOCK_BIN is ignored", 0},
	} {
		code, _, errs := try(map[string]string{c.variable: policy}, "", "config", "check", "--config", written(t, "expect: 1\n"+c.file))
		if code != c.code || !strings.Contains(errs, c.says) {
			t.Errorf("%s with %q: got status %d and %q, want %d and %q", c.variable, c.file, code, errs, c.code, c.says)
		}
	}
}

func TestOtherSpellingsAreRefused(t *testing.T) {
	for argument, want := range map[string]string{
		"--http=http://127.0.0.1:80/": "give host:port",
		"--metrics-addr=http://:7952": "host:port",
		"--bind=[::1]":                "is not an IP address",
		"--advertise=[::1]":           "is not an IP address",
		`--join="a,b",c`:              "has a quotation mark",
	} {
		if code, _, errs := try(nil, "", "config", "check", "--expect", "1", argument); code != 64 || !strings.Contains(errs, want) {
			t.Errorf("%s: got status %d and %q, want 64 and %q", argument, code, errs, want)
		}
	}
}

func TestASecretInPlaceOfItsFileIsNotPrinted(t *testing.T) {
	const hidden = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	for name, value := range map[string]string{
		"key-file":    "rlk1:" + hidden,
		"join":        "rlk1:" + hidden,
		"token-file":  "rlt_" + hidden,
		"tenants-key": "eyJhbGc.eyJ" + hidden,
		"tls-key":     "-----BEGIN PRIVATE KEY----- " + hidden,
	} {
		for _, given := range []struct {
			environment map[string]string
			arg         string
		}{
			{nil, "--" + name + "=" + value},
			{map[string]string{variable(name): value}, "--config="},
			{nil, "--config=" + written(t, name+": '"+value+"'")},
		} {
			code, stdout, stderr := try(given.environment, "", "config", "show", given.arg)
			if code == 0 || !strings.Contains(stderr, "the value is a key or token") || strings.Contains(stdout+stderr, hidden) {
				t.Errorf("%v: exit status %d, %s%s", given, code, stdout, stderr)
			}
		}
	}
}
