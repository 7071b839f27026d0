package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// As in "Who holds a lock, and who waits" of kinds.md, the queue tells the jobs apart.
func TestGetNamesTheWaitersProcesses(t *testing.T) {
	t.Parallel()
	r := newRivals(t, "deploy")
	r.sh("raftlock acquire deploy --owner stuck --ttl 1h")
	var jobs []rival
	for i, script := range []string{
		"exec raftlock run deploy -- /bin/true",
		"raftlock hold --pid $$ --wait 1h deploy; exit",
		"exec raftlock run --anonymous deploy -- true",
		"exec raftlock acquire deploy --owner o --wait 1h --metadata pid=x --metadata command=x" + strings.Repeat("é", 50),
	} {
		jobs = append(jobs, r.start(fmt.Sprint(i), exec.Command("sh", "-c", script)))
		r.awaitWaiters(uint64(i + 1))
	}
	queue := r.info().Queue
	if parent := r.sh(fmt.Sprintf("cut -d' ' -f4 /proc/%d/stat", queue[0].PID)); parent != fmt.Sprint(jobs[0].PID()) {
		t.Errorf("the first waiter's pid is %d, which is not the warden of %d", queue[0].PID, jobs[0].PID())
	}
	out := regexp.MustCompile(`, (has waited|expected wait).*`).ReplaceAllString(r.sh("raftlock get deploy"), "")
	for _, line := range []string{
		fmt.Sprintf(`1: .*, pid %d \(true\)`, queue[0].PID), fmt.Sprintf(`2: .*, pid %d \(sh\)`, jobs[1].PID()), `3: [^,(]*`, `4: o, user [^,]* \(xé{31}\)`,
	} {
		if !regexp.MustCompile(`(?m)^ +` + line + `$`).MatchString(out) {
			t.Errorf("no line %s in\n%s", line, out)
		}
	}
}
