package docs

import (
	"fmt"
	"strings"
	"testing"
)

// The second night's backup has the newest token. Then the cluster is rebuilt, and its backup replaces neither.
func TestNightlyBackup(t *testing.T) {
	backup := blockContaining(t, "docs/backup.md", "snapshot inspect")
	if strings.Contains(backup, "%") {
		t.Errorf("cron would cut the command at a %%: %q", backup)
	}
	r := newRivals(t, "report")
	date := r.sh("command -v date")
	night := func(on *rivals, when string) {
		on.sh(fmt.Sprintf(`date() { %s -d '%s' "$@"; }; HOME=%s`+"\n%s", date, when, r.dir, backup))
	}
	const grant = `raftlock run report -- sh -c 'echo $RAFTLOCK_TOKEN'`
	first := r.sh(grant)
	night(r, "2026-03-01 03:00Z")
	second := r.sh(grant)
	night(r, "2026-03-02 03:00Z")
	rebuilt := newRivals(t, "report")
	low := rebuilt.sh(grant)
	night(rebuilt, "2026-03-02 09:00Z")

	saved := r.sh(`for file in locks-*.snap; do raftlock snapshot inspect "$file"; done | awk '/^last token/ { print $3 }'`)
	if want := first + "\n" + second + "\n" + low; saved != want {
		t.Errorf("the backups have the tokens %q, want %q", saved, want)
	}
}

// The first rotation has left a copy with both keys, of which the hosts have dropped the first.
func TestSecondKeyRotationRevivesNoKey(t *testing.T) {
	r := newRivals(t, "report")
	r.sh("raftlock-sidecar key new >removed; raftlock-sidecar key new >installed; cat removed installed >cluster.key")
	r.sh(strings.ReplaceAll(blockContaining(t, "docs/security.md", ">> cluster.key"), "/etc/raftlock/cluster.key", "installed"))
	keys := strings.Fields(r.sh("raftlock-sidecar key show cluster.key"))
	if inUse := r.sh("raftlock-sidecar key show installed"); len(keys) != 2 || keys[0] != inUse {
		t.Errorf("the file has the keys %q, want %s and a new one", keys, inUse)
	}
}

// On the second night, the job finds the files of the first.
func TestCronJobRunsOnTheSecondNight(t *testing.T) {
	page := runBy(t, "docs/cron.md", "TestWholeCronJobRunsOnOneHost")
	_, line, _ := strings.Cut(page[1].text, " root ")
	r := newRivals(t, "nightly-report")
	paths := strings.NewReplacer("/usr/bin/", "", "/usr/local/bin", r.dir, "/srv/reports", r.dir)
	r.write("report", paths.Replace(page[0].text))
	r.write("ping-monitor", "#!/bin/sh\necho ping >>events")
	for _, night := range []string{"first", "second"} {
		r.write("export-orders", "#!/bin/sh\necho "+night)
		mail := r.sh(paths.Replace(line))
		if orders := r.sh("gzip -dc orders.gz"); orders != night || mail != "" {
			t.Errorf("after the %s night, the file has %q, and cron mails %q", night, orders, mail)
		}
		r.sh("raftlock admin force-release --now --yes nightly-report") // the minimum time passes
	}
	r.wantEvents("ping", "ping")
}
