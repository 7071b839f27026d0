package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// The test imitates Debian's cron, which reads the schedule in the host's time zone, whatever CRON_TZ says.
func TestCrontabRunsAtOneTimeInAllZones(t *testing.T) {
	entry := regexp.MustCompile(`(?m)^\*/15 \* \* \* \* +root +(.*)$`).FindStringSubmatch(runBy(t, "docs/cron.md", t.Name())[0].text)
	if entry == nil || strings.Count(entry[1], "%") != strings.Count(entry[1], `\%`) {
		t.Fatalf("the test does not know this schedule, or cron would cut the command at a %%: %q", entry)
	}
	command := strings.NewReplacer(`\%`, "%", "/usr/bin/raftlock", "raftlock").Replace(entry[1])
	const stubs = `date() { command date -d "@$now" "$@"; }; raftlock() { echo "$now"; }` + "\n"
	day := time.Date(2026, time.October, 25, 0, 0, 0, 0, time.UTC) // Europe's clocks go back
	for _, name := range []string{"UTC", "Europe/Helsinki", "Asia/Kathmandu"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		script := stubs
		for now := day; now.Before(day.Add(24 * time.Hour)); now = now.Add(time.Minute) {
			if now.In(zone).Minute()%15 == 0 {
				script += fmt.Sprintf("(now=%d; %s)\n", now.Unix(), command)
			}
		}
		cron := exec.Command("sh", "-e")
		cron.Stdin, cron.Env = strings.NewReader(script), append(cron.Environ(), "TZ="+name)
		if out, err := ends(cron); err != nil || string(out) != fmt.Sprintln(day.Add(3*time.Hour).Unix()) {
			t.Errorf("in %s, the job runs at %q: %v", name, out, err)
		}
	}
}
