package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIgnoredSocketIsWarnedOf(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("RAFTLOCK_SOCKET", filepath.Join(dir, "n1.sock"))
	t.Setenv("RAFTLOCK_ADMIN_SOCKET", "n1.admin")
	const warning = `raftlock: warning: --socket "n2.sock" is ignored: this command acts on the agent with the admin socket "n1.admin"; to choose another agent, pass --admin-socket` + "\n"
	for command, changesOneAgent := range map[string]bool{
		"admin drain": true, "admin drain --cancel": true, "admin recover": true, "admin follow": true, "admin disown": true,
		"admin forget-founder c0ffee": true, "admin init": true, "snapshot restore file": true,
		"admin voters 3": false, "admin force-release a": false, "snapshot save file": false,
	} {
		wantCode, _, _ := typed(strings.Fields(command)...)
		for flags, namesAnother := range map[string]bool{
			"--socket n2.sock": true, "--socket n2.sock --admin-socket n2.admin": false,
			"": false, "--socket n1.sock": false, "--socket unix:./n1.sock": false,
		} {
			code, out, errs := typed(strings.Fields(command + " " + flags)...)
			rest, warned := strings.CutPrefix(errs, warning)
			if code != wantCode || out != "" || warned != (changesOneAgent && namesAnother) || strings.Contains(rest, "warning") {
				t.Errorf("%s %s: %d, %q, %q", command, flags, code, out, errs)
			}
		}
	}
}

func TestTTLOfZeroIsWarnedOf(t *testing.T) {
	_, socket := startAgent(t)
	for _, c := range []struct{ command, says string }{
		{"acquire --request-id r --ttl 0", "raftlock: warning: --ttl 0 means the default of 30s, not forever; pass a TTL between 200ms and 24h0m0s\n"},
		{"acquire --request-id r", ""},
		{"renew --token 1 --ttl 0", ""},
	} {
		code, out, errs := typed(append(strings.Fields(c.command), "a", "--owner", "me", "--socket", socket)...)
		if code != 0 || out != "1\n" || errs != c.says {
			t.Errorf("%s: %d, %q, %q", c.command, code, out, errs)
		}
	}
}

func TestWarningSurvivesABrokenPipe(t *testing.T) {
	_, socket := startAgent(t)
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = read.Close()
	defer write.Close()
	p := prepare(t, nil, "acquire", "a", "--owner", "me", "--ttl", "0", "--socket", socket)
	p.cmd.Stderr = write
	p.begin()
	p.exits(0)
}
