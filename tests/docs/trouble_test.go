package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// troublePages show output that no reader can produce at will.
var troublePages = []string{"docs/debug.md", "docs/incident.md", "docs/operate.md", "docs/repair.md"}

// Each line of output on those pages must be a line that the product prints today, apart from its values.
// The real lines come from the scenes in trouble_scenes_test.go, and from the statuses that
// cmd/internal/cli/recording keeps up to date.
func TestExamplesOfTroubleAreReal(t *testing.T) {
	t.Parallel()
	stale := troubleExamples(t)
	if len(stale) < 50 {
		t.Fatalf("found %d lines of output on the pages, want at least 50", len(stale))
	}
	scenes, recorded := startScenes(t), recordedStatuses(t)
	var printed string
	// On a busy host, a wait can get another cause than the scene intends. So the scenes are repeated.
	for round := 0; round < 10 && len(stale) > 0; round++ {
		printed = scenes.play()
		forms := formOf(printed + recorded)
		stale = slices.DeleteFunc(stale, func(e exampleLine) bool { return patternOf(e.text).MatchString(forms) })
	}
	for _, e := range stale {
		t.Errorf("%s shows a line that the product did not print. Correct it, or add a scene for it:\n%s", e.block, e.text)
	}
	if t.Failed() {
		t.Logf("the scenes printed:\n%s", printed)
	}
}

// An exampleLine is one line of output in a block.
type exampleLine struct {
	block block
	text  string
}

// troubleExamples returns the output in all blocks of troublePages, whatever their marks say.
func troubleExamples(t *testing.T) (all []exampleLine) {
	t.Helper()
	for _, page := range troublePages {
		for _, b := range blocks(page, read(t, page)) {
			for line := range strings.SplitSeq(b.text, "\n") {
				if b.language != "sh" && line != "" && line != "..." && !strings.HasPrefix(line, "$ ") {
					all = append(all, exampleLine{b, line})
				}
			}
		}
	}
	return all
}

func recordedStatuses(t *testing.T) (all string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(root, "cmd/internal/cli/recording/testdata/*.txt")) // the pattern is valid
	for _, path := range paths {
		all += read(t, strings.TrimPrefix(path, root))
	}
	return all
}

// values match what differs from run to run, each with its replacement.
var values = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(?m)^(time=\S+)? *`), ""},
	{regexp.MustCompile(` +`), " "},
	{regexp.MustCompile(`(?m)\w+ /\S+: [a-z/ ]+$`), "#"},       // errors of the kernel
	{regexp.MustCompile(` /[\w./-]+`), " #"},                   // paths
	{regexp.MustCompile(`[\w.:@/+-]*\d([\w.:@/+-]*\w)?`), "#"}, // numbers, times, ids, and the names of hosts
	{regexp.MustCompile(`\b(ID|TIME|N)\b`), "#"},               // the same in a recorded status
	{regexp.MustCompile(`# (B|KiB|MiB)\b`), "#"},
	{regexp.MustCompile(`(^|[ ='"\n])[a-z]+(/[a-z]+)+([ '":\n]|$)`), "$1#$3"},                                   // the names of locks
	{regexp.MustCompile(`(command=|command: |pid # \(|(?:RELEASED|SESSION_ENDED|still held) )[\w#.-]+`), "$1#"}, // the names of programs
}

// formOf returns the fixed words and fields of some output.
func formOf(output string) string {
	for _, v := range values {
		output = v.pattern.ReplaceAllString(output, v.with)
	}
	return output
}

var (
	omission = regexp.MustCompile(`,? \\\.\\\.\\\.`)
	logField = regexp.MustCompile(` (\w+=)`)
)

// patternOf matches the form of the lines for which an example can stand. Dots after a space stand
// for any text, and a line of the log may have further fields between those of the example.
func patternOf(example string) *regexp.Regexp {
	pattern := omission.ReplaceAllString(regexp.QuoteMeta(formOf(example)), `([ ,].*)?`)
	return regexp.MustCompile(`(?m)^` + logField.ReplaceAllString(pattern, `( \w+=#)* $1`) + `$`)
}

func TestPatternOf(t *testing.T) {
	const printed = `time=2027-01-05T04:03:18Z level=INFO msg="hold lost" lock=a/b token=7 cause=no_leader ttl=10s pid=12 command=python3`
	for example, want := range map[string]bool{
		`level=INFO msg="hold lost" lock=jobs/report token=4711 cause=no_leader ttl=1m0s pid=1 command=planner`: true,
		`level=INFO msg="hold lost" lock=a/b cause=no_leader ...`:                                               true,
		`level=INFO msg="hold lost" ... pid=1 ...`:                                                              true,
		`level=INFO msg="hold lost" lock=a/b`:                                                                   false,
		`level=WARN msg="hold lost" ...`:                                                                        false,
		`level=INFO msg="lock lost" ...`:                                                                        false,
		`level=INFO msg="hold lost" name=a/b ...`:                                                               false,
		`level=INFO msg="hold lost" ... cause=no_quorum ...`:                                                    false,
		`level=INFO msg="hold lost" ... id=1 ...`:                                                               false,
	} {
		if got := patternOf(example).MatchString(formOf(printed)); got != want {
			t.Errorf("%s\nstands for\n%s\ngot %v, want %v", example, printed, got, want)
		}
	}
}
