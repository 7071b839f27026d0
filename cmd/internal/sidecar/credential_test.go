package sidecar

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/trust"
)

// keyIn writes a key file into a directory.
func keyIn(t *testing.T, directory, name string) (path string) {
	t.Helper()
	line, err := trust.NewLine(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(directory, name)
	if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// If the settings name no key file, the agent takes the key that the service manager hands
// to it. A host without such a credential starts as before.
func TestCredential(t *testing.T) {
	with, without, named := t.TempDir(), t.TempDir(), keyIn(t, t.TempDir(), "named.key")
	given := keyIn(t, with, keyCredential)
	for _, c := range []struct {
		name, directory string
		args            []string
		want            string
	}{
		{"no service manager", "", nil, `key-file: "" # default`},
		{"a host without a key", without, nil, `key-file: "" # default`},
		{"a credential", with, nil, "key-file: " + given + " # the credential raftlock.key"},
		{"a key file is named", with, []string{"--key-file", named}, "key-file: " + named + " # --key-file"},
		{"no key is wanted", with, []string{"--key-file="}, `key-file: "" # --key-file`},
	} {
		t.Run(c.name, func(t *testing.T) {
			env := map[string]string{credentialsVariable: c.directory}
			if code, out, errs := try(env, "", append([]string{"config", "show"}, c.args...)...); code != 0 || !strings.Contains(out, c.want+"\n") {
				t.Errorf("%d, %s%s; want %s", code, out, errs, c.want)
			}
		})
	}
	if err := os.WriteFile(given, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, errs := try(map[string]string{credentialsVariable: with}, "", "config", "check", "--insecure-plaintext")
	if code != 64 || !strings.Contains(errs, "the credential raftlock.key: --key-file "+given) {
		t.Errorf("an empty credential: %d, %s", code, errs)
	}
}

// The path of a key file is relative to the settings file that names it. config check reads
// the key, and names the line of a wrong setting.
func TestKeyFileBesideTheSettings(t *testing.T) {
	settings := written(t, "bind: 10.0.0.1\njoin: [10.0.0.2]\nkey-file: cluster.key\n")
	code, _, errs := try(nil, "", "config", "check", "--config", settings)
	if code != 64 || !strings.Contains(errs, settings+":3: --key-file") {
		t.Errorf("without the file: %d, %s", code, errs)
	}
	keyIn(t, filepath.Dir(settings), "cluster.key")
	if code, _, errs := try(nil, "", "config", "check", "--config", settings); code != 0 {
		t.Errorf("%d, %s", code, errs)
	}
	if code, _, errs := try(nil, "", "config", "check", "--key-file", "$KEY"); code != 64 || !strings.Contains(errs, "write the whole path") {
		t.Errorf("a variable: %d, %s", code, errs)
	}
}
