package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestOtherSocketIsRefused(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("RAFTLOCK_SOCKET", filepath.Join(dir, "n1.sock"))
	t.Setenv("RAFTLOCK_ADMIN_SOCKET", "n1.admin")
	const refusal = `--socket "n2.sock" does not choose the agent for this command, which would act on the one with the admin socket "n1.admin"; pass --admin-socket`
	for command, changesOneAgent := range map[string]bool{
		"admin drain": true, "admin drain --cancel": true, "admin recover": true, "admin follow": true, "admin disown": true,
		"admin forget-founder c0ffee": true, "admin init --timeout 1ms": true, "snapshot restore file": true,
		"admin voters 3": false, "admin force-release a": false, "snapshot save file": false,
	} {
		wantCode, _, _ := typed(strings.Fields(command)...)
		for flags, namesAnother := range map[string]bool{
			"--socket n2.sock": true, "--socket n2.sock --admin-socket n2.admin": false,
			"": false, "--socket n1.sock": false, "--socket unix:./n1.sock": false,
		} {
			code, out, errs := typed(strings.Fields(command + " " + flags)...)
			refused, want := changesOneAgent && namesAnother, wantCode
			if refused {
				want = 64
			}
			if code != want || out != "" || strings.Contains(errs, refusal) != refused {
				t.Errorf("%s %s: %d, %q, %q", command, flags, code, out, errs)
			}
		}
	}
}
