package sidecar

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestCheckFailsIfTheServiceCannotUseAFile(t *testing.T) {
	if !needs.Root(t, "the check on behalf of the service's user") {
		return
	}
	root, err := os.MkdirTemp("/tmp", "rl") // TMPDIR may be private
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	defer func(was string) { systemdRoot = was }(systemdRoot)
	systemdRoot = root
	put := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(root, name)
		if err := errors.Join(os.Chmod(root, 0o755), os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	put("usr/lib/systemd/system/raftlock.service", "[Service]\nUser=nobody\nStateDirectory=raftlock\nLogsDirectory=raftlock\nAmbientCapabilities=\n", 0o644)
	put("run/systemd/system/other.service", "", 0o644)
	put("etc/systemd/system/service.d/user.conf", "[Service]\nUser=root\n", 0o644) // the service's own user.conf replaces it
	t.Setenv("PATH", filepath.Dir(put("bin/test", "#!/bin/sh\nexit 1\n", 0o755)))  // some versions of this program ignore groups
	store := t.TempDir()
	key := keyIn(t, store, keyCredential)
	const rules = "rules:\n- who: anyone\n  may: take\n"
	closed, forGroup := put("closed.yaml", rules, 0o600), put("group.yaml", rules, 0o640)
	rootsLog := put("data/raft/raft.db", "", 0o644)
	put("var/log/raftlock/audit.log", "", 0o600)
	for _, dir := range []string{"data", "data/raft"} {
		if err := os.Chmod(filepath.Join(root, dir), 0o777); err != nil {
			t.Fatal(err)
		}
	}
	draft := func(text string) []string { return []string{"--config", put("draft.yaml", text, 0o600)} }
	for _, c := range []struct {
		name, settings, dropIn, forAll string
		args                           []string
		isDraft                        bool
		denied                         string
	}{
		{name: "a credential"},
		{name: "the same file as key-file", settings: "key-file: " + key, denied: key},
		{name: "a policy", settings: "policy-file: " + closed, denied: closed},
		{name: "a draft of the policy", args: []string{"--policy-file", closed}},
		{name: "a draft of the settings", settings: "zone: a", isDraft: true},
		{name: "a file beside a draft", settings: "policy-file: closed.yaml", isDraft: true},
		{name: "a file that a draft names", settings: "policy-file: " + closed, isDraft: true, denied: closed},
		{name: "another agent's draft", settings: "socket: /run/other.sock\npolicy-file: " + closed, isDraft: true},
		{name: "a new audit log", settings: "audit-log: " + root + "/audit.log", denied: root},
		{name: "a directory that systemd hands over", settings: "audit-log: " + root + "/var/log/raftlock/audit.log"},
		{name: "root's file in the data directory", settings: "data-dir: " + root + "/data", denied: rootsLog},
		{name: "missing directories that it cannot create", settings: "data-dir: " + root + "/a/b/c", denied: root},
		{name: "missing directories that it can create", settings: "data-dir: " + root + "/data/a/b"},
		{name: "missing directories in one that systemd creates", settings: "data-dir: " + root + "/var/lib/raftlock/a/b"},
		{name: "a drop-in with root", settings: "policy-file: " + closed, dropIn: "User=root"},
		{name: "a drop-in without a user", settings: "policy-file: " + closed, dropIn: "User="},
		{name: "a capability for files", settings: "policy-file: " + closed, dropIn: "AmbientCapabilities=CAP_DAC_OVERRIDE"},
		{name: "a capability for ports", settings: "policy-file: " + closed, dropIn: "AmbientCapabilities=CAP_NET_BIND_SERVICE", denied: closed},
		{name: "a file of another group", settings: "policy-file: " + forGroup, denied: forGroup},
		{name: "a drop-in with that group", settings: "policy-file: " + forGroup, dropIn: "SupplementaryGroups=root"},
		{name: "a continued line", settings: "policy-file: " + forGroup, dropIn: "SupplementaryGroups=daemon \\\r\n# for the policy\r\n  root"},
		{name: "a line that only continues another", settings: "policy-file: " + closed, dropIn: "Environment=A=1 \\\n  User=root", denied: closed},
		{name: "another section", settings: "policy-file: " + closed, dropIn: "[X-Notes]\nUser=root", denied: closed},
		{name: "a setting after a line without one", settings: "policy-file: " + forGroup, dropIn: "oops\nSupplementaryGroups=root"},
		{name: "a line without a setting", settings: "policy-file: " + closed, dropIn: "NoNewPrivileges\nUser", denied: closed},
		{name: "a long line", settings: "policy-file: " + closed, dropIn: "IPAddressAllow=" + strings.Repeat("10.0.0.1 ", 10_000), denied: closed},
		{name: "a malformed header", settings: "policy-file: " + closed, dropIn: "[Unit\n[Service]\nUser=root", denied: closed},
		{name: "a header in small letters", settings: "policy-file: " + closed, dropIn: "[service]\nUser=root", denied: closed},
		{name: "an escaped backslash", settings: "policy-file: " + closed, dropIn: "Environment=A=\\\\\n User = root "},
		{name: "a drop-in for all services", settings: "policy-file: " + forGroup, forAll: "SupplementaryGroups=root"},
	} {
		t.Run(c.name, func(t *testing.T) {
			put("etc/systemd/system/raftlock.service.d/user.conf", "[Service]\n"+c.dropIn+"\n", 0o644)
			put("usr/lib/systemd/system/service.d/all.conf", "[Service]\n"+c.forAll+"\n", 0o644)
			if !strings.HasPrefix(c.settings, "data-dir") {
				c.settings += "\ndata-dir: " + root + "/var/lib/raftlock"
			}
			standard, args := put("sidecar.yaml", c.settings+"\n", 0o644), c.args
			if c.isDraft {
				args = draft(c.settings + "\n")
			}
			code, out, errs := try(map[string]string{credentialsVariable: store}, standard, append([]string{"config", "check", "--expect", "1"}, args...)...)
			if c.denied == "" && (code != 0 || !strings.HasSuffix(out, ": ok\n")) {
				t.Errorf("got status %d, %q and %q; want ok", code, out, errs)
			}
			if c.denied != "" && (code != 64 || out != "" || !strings.Contains(errs, c.denied+": the user nobody cannot ")) {
				t.Errorf("got status %d, %q and %q; want 64 and an error about %s", code, out, errs, c.denied)
			}
		})
	}
}
