package needs

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	OnlyPackage(m, "tools")
	m.Run()
}

// goTest runs "go test -v" on a package in testdata. args begins with its name.
func goTest(slow, args string) (string, error) {
	cmd := exec.Command("go", strings.Fields("test -v -vet=off ./testdata/"+args)...)
	cmd.Env = append(os.Environ(), slowVariable+"="+slow, "RAFTLOCK_LEFT_OUT=") // a tool is missing on purpose
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestWhichTestsRun(t *testing.T) {
	passed := regexp.MustCompile(`(?m)^(?:--- PASS: Test|Benchmark)(\w+)(?:-\d+)?[ \t]`)
	for _, c := range []struct{ slow, args, run, says string }{
		{"", "mixed", "Quick", "-run '^TestLong$', or with RAFTLOCK_SLOW=1"},
		{"0", "mixed", "Quick", "short=true"},
		{"1", "mixed", "Quick Slow Long", "short=false"},
		{"1", "mixed -short", "Quick Slow", "short=true"},
		{"0", "mixed -run Long", "Long", ""},
		{"", "mixed -run Long -short", "", "without that flag"},
		{"1", "mixed -run Release", "Release", ""},
		{"", "mixed -run Tool", "", "this needs no-such-program"},
		{"", "slow", "Quick", "RAFTLOCK_SLOW=1"},
		{"1", "slow", "Quick Slow", ""},
		{"", "slow -run Slow", "Slow", ""},
		{"", "slow -bench . -benchtime 1x", "Quick Speed", "after the setup"},
		{"", "slow -list .", "", "TestSlow"},
	} {
		said, err := goTest(c.slow, c.args)
		var run []string
		for _, match := range passed.FindAllStringSubmatch(said, -1) {
			run = append(run, match[1])
		}
		if err != nil || strings.Join(run, " ") != c.run || !strings.Contains(said, c.says) {
			t.Errorf("want %+v, got %v:\n%s", c, err, said)
		}
	}
}

func TestWrongValueIsRefused(t *testing.T) {
	if said, err := goTest("yes", "slow"); err == nil || !strings.Contains(said, `RAFTLOCK_SLOW is "yes": use 1`) {
		t.Errorf("got %v:\n%s", err, said)
	}
}

func TestGoCachesOnlyTheFirstTier(t *testing.T) {
	for _, name := range []string{"mixed", "slow"} {
		for _, c := range []struct {
			slow, flags string
			cached      bool
		}{{"", "", true}, {"1", "", false}, {"", " -run Slow", false}} {
			_, _ = goTest(c.slow, name+c.flags)
			if said, err := goTest(c.slow, name+c.flags); err != nil || strings.Contains(said, "(cached)") != c.cached {
				t.Errorf("%s: want %+v, got %v:\n%s", name, c, err, said)
			}
		}
	}
}
