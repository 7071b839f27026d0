package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// report runs a step that prints a text and fails, and returns what the runner repeats at the end.
func (c *clone) report(text string) string {
	c.t.Helper()
	c.write("said", text)
	c.write("tests/steps.sh", "step ci step 10 - always\n"+`ci_step() { cat said; false; echo "timeout $TEST_TIMEOUT"; seq 5; }`+"\n")
	cmd := exec.Command(filepath.Join(c.dir, "tools/steps.sh"), "ci")
	cmd.Env = os.Environ()
	out, err := cmd.CombinedOutput()
	whole, report, _ := strings.Cut(string(out), "==> from the log of step")
	if err == nil || !strings.Contains(whole, "timeout 300s") {
		c.t.Errorf("the step passed, or Go's timeout is not half of its limit:\n%s", out)
	}
	return report
}

func TestReportNamesAHungTest(t *testing.T) {
	c := newClone(t)
	c.wants(c.report("panic: test timed out after 5m0s\n\trunning tests:\n\t\tTestThatHangs (5m0s)\n"), "TestThatHangs")
}

func TestReportHasBothStacksOfARace(t *testing.T) {
	c := newClone(t)
	frames := strings.Repeat("  caller()\n      file.go:1\n", 20)
	race := "WARNING: DATA RACE\nWrite at 0x1 by goroutine 7:\n" + frames + "  writer()\n\nPrevious read at 0x1 by goroutine 8:\n" + frames + "  reader()\n\n"
	c.wants(c.report(race+"Goroutine 7 (running) created at:\n"), "writer()", "reader()")
}
