package docs

import (
	"cmp"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// Three hosts run the crontab's line, one after another. What they print is cron's mail.
func TestWholeCronJobRunsOnOneHost(t *testing.T) {
	page := runBy(t, "docs/cron.md", t.Name())
	_, line, _ := strings.Cut(page[1].text, " root ")
	if !strings.HasSuffix(blockContaining(t, "docs/cron.md", "date -u +"), "; "+strings.TrimLeft(line, " ")) {
		t.Errorf("the line for other time zones does not end with %q", line)
	}
	for name, c := range map[string]struct {
		exportStatus, orders, mail string
		events                     []string
	}{
		"it succeeds":           {"0", "new", "", []string{"export", "ping"}},
		"a pipe's writer fails": {"3", "old", "report failed with status 3", []string{"export"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRivals(t, "nightly-report")
			paths := strings.NewReplacer("/usr/bin/", "", "/usr/local/bin", r.dir, "/srv/reports", r.dir)
			r.write("report", paths.Replace(page[0].text))
			r.write("export-orders", "#!/bin/sh\necho export >>events; echo new; exit "+c.exportStatus)
			r.write("ping-monitor", "#!/bin/sh\necho ping >>events")
			r.sh("echo old | gzip >orders.gz")
			var mail string
			for range 3 {
				mail += r.sh(paths.Replace(line))
			}
			if orders := r.sh("gzip -dc orders.gz"); orders != c.orders || mail != c.mail {
				t.Errorf("the file has %q, and cron mails %q; want %q and %q", orders, mail, c.orders, c.mail)
			}
			r.wantEvents(c.events...)
		})
	}
}

// The test imitates Debian's cron, which reads the schedule in the host's time zone, whatever CRON_TZ says.
func TestCrontabRunsAtOneTimeInAllZones(t *testing.T) {
	entry := regexp.MustCompile(`(?m)^\*(?:/(\d+))? \* \* \* \* +root +(.*)$`).FindStringSubmatch(runBy(t, "docs/cron.md", t.Name())[0].text)
	if entry == nil || strings.Count(entry[2], "%") != strings.Count(entry[2], `\%`) {
		t.Fatalf("the test does not know this schedule, or cron would cut the command at a %%: %q", entry)
	}
	step, _ := strconv.Atoi(cmp.Or(entry[1], "1")) // the pattern allows only digits
	const stubs = `date() { command date -d "@$now" "$@"; }; raftlock() { echo "$now"; }` + "\n"
	day := time.Date(2026, time.October, 25, 0, 0, 0, 0, time.UTC) // Europe's clocks go back
	for name, at := range map[string]time.Time{
		"UTC": day.Add(4*time.Hour + 10*time.Minute), "Europe/Helsinki": day.Add(3 * time.Hour), "Asia/Kathmandu": day.Add(23*time.Hour + 59*time.Minute),
	} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		command := strings.NewReplacer(`\%`, "%", "/usr/bin/raftlock", "raftlock", "03:00", at.Format("15:04")).Replace(entry[2])
		script := stubs
		for now := day; now.Before(day.Add(24 * time.Hour)); now = now.Add(time.Minute) {
			// To start fewer processes, try only the nearest minutes, and those that a zone can confuse with the job's.
			distance := now.Sub(at).Abs()
			if now.In(zone).Minute()%step == 0 && (distance < 15*time.Minute || distance%(15*time.Minute) == 0) {
				script += fmt.Sprintf("(now=%d; %s)\n", now.Unix(), command)
			}
		}
		cron := exec.Command("sh", "-e")
		cron.Stdin, cron.Env = strings.NewReader(script), append(cron.Environ(), "TZ="+name)
		if out, err := ends(cron); err != nil || string(out) != fmt.Sprintln(at.Unix()) {
			t.Errorf("in %s, the job for %v runs at %q: %v", name, at, out, err)
		}
	}
}

func TestJobWithAFailedPipeIsRetried(t *testing.T) {
	const job = `{ echo "$JOB runs" >>~/events; test "$JOB" != a; } | cat`
	recipe := strings.Replace(blockContaining(t, "docs/cron.md", "report-once"), `echo "writing the report"`, job, 1)
	setup, _, _ := strings.Cut(recipe, "raftlock run")
	r := newRivals(t, "daily-report")
	r.sh(setup)
	host := func(name string) rival {
		return r.start(name, exec.Command("sh", "-c", "raftlock run daily-report -- ~/report-once today"))
	}
	r.wantStatus(1, host("a"))
	r.wantStatus(0, host("b"))
	r.wantStatus(0, host("c"))
	r.wantEvents("a runs", "b runs")
}

// The host b waits while a's run lasts into the next period. It must leave that period's run to c.
func TestRetriedJobRunsOnceInEachPeriod(t *testing.T) {
	const job = `echo "$JOB runs" >>~/events; while [ -e ~/slow ]; do sleep 0.05; done`
	recipe := strings.Replace(blockContaining(t, "docs/cron.md", "report-once"), `echo "writing the report"`, job, 1)
	setup, _, _ := strings.Cut(recipe, "raftlock run")
	command, _, _ := strings.Cut(recipe[len(setup):], "\n")
	for format, next := range map[string]string{"-Idate": "2026-03-02 00:10Z", "-Ihours": "2026-03-01 23:00Z", "-Iminutes": "2026-03-01 22:55Z"} {
		t.Run(format, func(t *testing.T) {
			r := newRivals(t, "daily-report")
			r.write("date", "#!/bin/sh\nexec "+r.sh("command -v date")+` -f ~/now "$@"`)
			r.env = append(r.env, "PATH="+r.dir+":"+r.sh("echo $PATH"))
			r.sh(setup)
			host := func(name string) rival {
				return r.start(name, exec.Command("sh", "-c", strings.Replace(command, "-Idate", format, 1)))
			}
			r.write("now", "2026-03-01 22:50Z")
			r.write("slow", "")
			a := host("a")
			r.awaitEvent("a runs")
			b := host("b")
			r.awaitWaiters(1)
			r.write("now", next)
			r.remove("slow")
			r.wantStatus(0, a, b)
			r.wantStatus(0, host("c"))
			r.wantEvents("a runs", "c runs")
		})
	}
}
