package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
)

const root = "../.."

// A block is one fenced part of a page.
type block struct {
	page string
	line int
	// marks are the HTML comments right before the block, without <!-- and -->.
	// language is the word after the opening fence.
	language string
	marks    []string
	text     string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.page, b.line) }

// mark returns the text after prefix in one of the block's marks.
func (b block) mark(prefix string) (string, bool) {
	for _, m := range b.marks {
		if rest, ok := strings.CutPrefix(m, prefix); ok {
			return strings.TrimSpace(rest), true
		}
	}
	return "", false
}

// elsewhere reports whether another test runs or checks the block.
func (b block) elsewhere() bool {
	_, run := b.mark("run by:")
	_, checked := b.mark("checked by:")
	return run || checked
}

// pages returns the manual's files, as paths from the root.
func pages(t testing.TB) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	all := []string{"README.md", "consensus/README.md", "examples/README.md", "examples/payment/README.md", "tests/sim/README.md", "tests/sim/promise/README.md"}
	for _, path := range found {
		all = append(all, "docs/"+filepath.Base(path))
	}
	return all
}

func read(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// makefiles returns the text of the Makefile and of the files that it includes.
func makefiles(t testing.TB) string {
	t.Helper()
	text := read(t, "Makefile")
	for _, m := range regexp.MustCompile(`(?m)^include (\S+)$`).FindAllStringSubmatch(text, -1) {
		text += read(t, m[1])
	}
	return text
}

// blocks returns the fenced blocks of a page.
func blocks(page, text string) []block {
	var all []block
	for _, b := range markdown.Blocks(text) {
		all = append(all, block{page: page, line: b.Line, language: b.Language, marks: b.Marks, text: b.Text})
	}
	return all
}

var languages = []string{"sh", "console", "go", "python", "js", "java", "kotlin", "json", "yaml", "ini", "text"}

// commands matches lines that begin with a command. A block that is not run must not
// have any.
var commands = regexp.MustCompile(`(?m)^\s*\$? ?(sudo |raftlock |raftlock-sidecar |\./bin/|curl|make|go (run|mod|test|get|build)|python3?|pip|systemctl|journalctl|docker|kubectl|export) `)

// If no test runs a command, it will be wrong sooner or later.
func TestEveryBlockIsOfAKnownKind(t *testing.T) {
	for _, page := range pages(t) {
		for _, b := range blocks(page, read(t, page)) {
			if !slices.Contains(languages, b.language) {
				t.Errorf("%s: a block of %q: give it one of %v", b, b.language, languages)
			}
			if (b.language == "js" || b.language == "java" || b.language == "kotlin") && !b.elsewhere() {
				t.Errorf("%s: name the test that runs this block", b)
			}
			if found := commands.FindString(b.text); b.language == "text" && found != "" {
				t.Errorf("%s: nobody runs %q: make it a block of sh or console", b, strings.TrimSpace(found))
			}
		}
	}
}

var testFunction = regexp.MustCompile(`(?m)^(?:func|def|    def|async def) ([Tt]est\w+)\(`)

// If a page says that a test runs or checks a block, that test must exist.
func TestTestsThatPagesNameExist(t *testing.T) {
	tests := make(map[string]bool)
	err := filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil // other tests may make and remove files at the same time
		}
		name := entry.Name()
		if !strings.HasSuffix(name, "_test.go") && (!strings.HasPrefix(name, "test_") || !strings.HasSuffix(name, ".py")) {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil
		}
		for _, m := range testFunction.FindAllStringSubmatch(string(text), -1) {
			tests[m[1]] = true
		}
		return nil
	})
	if err != nil || len(tests) < 100 {
		t.Fatalf("%d tests found: %v", len(tests), err)
	}
	for _, page := range pages(t) {
		for _, b := range blocks(page, read(t, page)) {
			for _, how := range []string{"run by:", "checked by:"} {
				if name, ok := b.mark(how); ok && !tests[name] {
					t.Errorf("%s is %s %s, which does not exist", b, how, name)
				}
			}
		}
	}
}

// A block that is left to another test must name only commands, directories and make targets that exist.
func TestCheckedBlocksNameWhatIsThere(t *testing.T) {
	makefile, verbs, n := makefiles(t), make(map[string]bool), 0
	for _, page := range pages(t) {
		for _, b := range blocks(page, read(t, page)) {
			if !b.elsewhere() {
				continue
			}
			n++
			for line := range strings.Lines(b.text) {
				if what := wrong(strings.TrimSpace(line), makefile, verbs); what != "" {
					t.Errorf("%s: %s: %s", b, strings.TrimSpace(line), what)
				}
			}
		}
	}
	if n < 10 {
		t.Errorf("only %d blocks found", n)
	}
}

func TestBlocks(t *testing.T) {
	text := "words\n<!-- exits with 75 -->\n```sh\nfalse\ntrue\n```\n<!-- lost -->\n\n```json\n{}\n```\n"
	got := blocks("p", text)
	if len(got) != 2 {
		t.Fatalf("%d blocks: %v", len(got), got)
	}
	if status, ok := got[0].mark("exits with"); got[0].text != "false\ntrue\n" || got[0].line != 3 || status != "75" || !ok {
		t.Errorf("the first is %+v", got[0])
	}
	if got[1].language != "json" || len(got[1].marks) != 0 {
		t.Errorf("the second is %+v", got[1])
	}
}
