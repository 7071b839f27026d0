package docs

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	tutorialPage = "docs/tutorial.md"
	statusPage   = "docs/status.md"
	// tutorialNetwork begins the addresses of the tutorial's agents.
	tutorialNetwork = "127.0.7."
)

// The tutorial is typed into one shell. A command whose output the page shows is repeated until
// it prints that, so a slow machine only delays the test. All those commands are safe to repeat.
func TestTutorial(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "curl")
	t.Parallel()
	newTerminal(t).follows(tutorialPage)
}

// follows types the blocks of a page that are marked as run by this test.
func (sh *terminal) follows(page string) {
	t := sh.t
	for _, b := range runBy(t, page, t.Name()) {
		if b.language == "sh" {
			sh.types(b.text)
			continue
		}
		for _, e := range exchanges(b.text) {
			if e.output != "" {
				sh.typesUntil(b, e)
			} else if got := sh.types(e.command); got != "" {
				t.Fatalf("%s: %s prints\n%s", b, e.command, got)
			}
		}
	}
}

// docs/status.md explains output that TestTutorial has seen, and every line that status can print.
func TestStatusPageIsTheOutput(t *testing.T) {
	tutorial, examples := read(t, tutorialPage), runBy(t, statusPage, "TestTutorial")
	for _, b := range examples {
		if !strings.Contains(tutorial, "```console\n"+b.text+"```") {
			t.Errorf("%s is not a block of the tutorial", b)
		}
	}
	files, err := filepath.Glob(filepath.Join(root, "cmd/internal/cli/status*.go"))
	if err != nil {
		t.Fatal(err)
	}
	titles := 0
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range statusTitle.FindAllStringSubmatch(read(t, strings.TrimPrefix(file, root)), -1) {
			title := m[1] + m[2]
			if titles++; title != "raftlock:" && title != "degraded:" && !strings.Contains(read(t, statusPage), "`"+title+"`") {
				t.Errorf("%s does not explain the line %q", statusPage, title)
			}
		}
	}
	if len(examples) == 0 || titles < 10 {
		t.Errorf("only %d examples and %d titles found", len(examples), titles)
	}
}

// statusTitle finds the word that begins a line of raftlock status in the CLI's source.
var statusTitle = regexp.MustCompile(`(?:"|\\n)([a-z]{3,}:) +(?:%[sd]|th)|titled\("([a-z]+:)"`)

// runBy returns the blocks of a page that a test runs.
func runBy(t *testing.T, page, test string) []block {
	t.Helper()
	return slices.DeleteFunc(blocks(page, read(t, page)), func(b block) bool {
		name, _ := b.mark("run by:")
		return name != test
	})
}

// A terminal is one bash, which keeps its variables and background jobs from command to command.
type terminal struct {
	t       *testing.T
	network string // replaces tutorialNetwork, so that test runs never meet
	in      io.Writer
	out     *os.File
	lines   *bufio.Scanner
}

func newTerminal(t *testing.T) *terminal {
	t.Helper()
	dir := devagent.TempDir(t)
	out, printed, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = out.Close(), printed.Close() })
	// The signal with which Spawn ends bash does not reach its jobs. So an outer shell ends the
	// group when the input closes, as it does if this test is killed.
	cmd := exec.Command("bash", "-c", "(bash; kill -9 0) <&0 & wait")
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TMPDIR="+dir)
	cmd.Stdout = printed
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	shell, err := devagent.Spawn(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		shell.Kill()
		if t.Failed() {
			logs, _ := filepath.Glob(filepath.Join(dir, "*", "*.log")) // the pattern is valid
			for _, path := range logs {
				text, err := os.ReadFile(path)
				t.Logf("%s: %v\n%s", filepath.Base(path), err, text)
			}
		}
	})
	pid := os.Getpid()
	return &terminal{t: t, network: fmt.Sprintf("127.%d.%d.", 251+pid/250%4, 1+pid%250), in: in, out: out, lines: bufio.NewScanner(out)}
}

// types returns what a command prints, without bash's own notes about ended jobs.
func (sh *terminal) types(command string) string {
	sh.t.Helper()
	const prompt = "the command has ended"
	command = strings.ReplaceAll(command, tutorialNetwork, sh.network)
	if _, err := fmt.Fprintf(sh.in, "{ %s\n} </dev/null 2>&1; echo '%s'\n", command, prompt); err != nil {
		sh.t.Fatal(err)
	}
	if err := sh.out.SetReadDeadline(time.Now().Add(bound)); err != nil {
		sh.t.Fatal(err)
	}
	var got strings.Builder
	for sh.lines.Scan() {
		switch line := sh.lines.Text(); {
		case line == prompt:
			return strings.ReplaceAll(got.String(), sh.network, tutorialNetwork)
		case !endedJob.MatchString(line):
			got.WriteString(line + "\n")
		}
	}
	sh.t.Fatalf("%s does not end: %v\n%s", command, sh.lines.Err(), &got)
	return ""
}

var (
	endedJob    = regexp.MustCompile(`^bash: line \d+: +\d+ (Killed|Terminated)`)
	shownLeader = regexp.MustCompile(`(?m)^leader: +(\w+)`)
)

// typesUntil repeats a command until it prints what the page shows. Chance decides elections, so
// it moves the leadership to where the page has it.
func (sh *terminal) typesUntil(b block, e exchange) {
	sh.t.Helper()
	late := time.After(bound)
	shown := strings.ReplaceAll(e.output, "...\n", "...") // the dots may stand for no line at all
	for {
		got := sh.types(e.command)
		if matches(steady(shown), steady(got)) {
			return
		}
		if want, is := shownLeader.FindStringSubmatch(e.output), shownLeader.FindStringSubmatch(got); want != nil && is != nil && want[1] != is[1] {
			sh.types("raftlock admin transfer-leader " + want[1])
		}
		select {
		case <-time.After(time.Second):
		case <-late:
			sh.t.Fatalf("%s: %s prints\n%s\nand not\n%s", b, e.command, got, e.output)
		}
	}
}

var (
	varying = regexp.MustCompile(`\b[0-9a-f]{32}\b|  [0-9a-f]{8}\b|(term|version|token:?|keys:|process|pid|gone for at least) +"?[\w.+-]+|uid:\d+`)
	spaces  = regexp.MustCompile(` +`)
)

// steady removes what differs from run to run, and the widths of columns. Names and counts stay.
func steady(output string) string {
	return spaces.ReplaceAllString(varying.ReplaceAllString(output, "$1"), " ")
}
