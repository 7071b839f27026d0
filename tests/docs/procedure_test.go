package docs

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A procedure hands out the blocks of one section of a guide, in their order. The test does what the
// prose between them says, and fails if it leaves a block out.
type procedure struct {
	t      *testing.T
	blocks []block
	values examples
}

// A shell prepares a command of a page for one host.
type shell func(command string) *exec.Cmd

// newProcedure returns the blocks under a second-level heading that name the running test.
func newProcedure(t *testing.T, page, heading string, values examples) *procedure {
	t.Helper()
	before, section, found := strings.Cut(read(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	first := strings.Count(before, "\n") + 2
	last := first + strings.Count(section, "\n")
	test, _, _ := strings.Cut(t.Name(), "/")
	p := &procedure{t: t, values: values}
	for _, b := range runBy(t, page, test) {
		if first <= b.line && b.line <= last {
			p.blocks = append(p.blocks, b)
		}
	}
	t.Cleanup(func() {
		if len(p.blocks) > 0 && !t.Failed() {
			t.Errorf("the test did not use %v", p.blocks)
		}
	})
	return p
}

func (p *procedure) next(language string) block {
	p.t.Helper()
	if len(p.blocks) == 0 || p.blocks[0].language != language {
		p.t.Fatalf("the test expects a block of %s, but the section goes on with %v", language, p.blocks)
	}
	b := p.blocks[0]
	p.blocks = p.blocks[1:]
	return b
}

// yaml returns the next block, with real values.
func (p *procedure) yaml() string {
	p.t.Helper()
	return p.values.fill(p.next("yaml").text)
}

// run runs the next block, which must succeed.
func (p *procedure) run(on shell) {
	p.t.Helper()
	b := p.next("sh")
	if out, err := ends(on(b.text)); err != nil {
		p.t.Fatalf("%s: %v\n%s", b, err, out)
	}
}

// see runs each command of the next block until it prints what the page shows.
func (p *procedure) see(on shell) {
	p.t.Helper()
	for _, e := range exchanges(p.next("console").text) {
		p.values.await(p.t, on, e)
	}
}

// examples maps the shortened hashes and ids of a page, such as 5d8a93f0, to the real ones.
type examples map[string]string

var (
	exampleValue = regexp.MustCompile(`\b([0-9a-f]{8})\b(\.\.\.)?`)
	realValue    = regexp.MustCompile(`\b[0-9a-f]{16,}\b`)
)

// fill replaces the known examples in a text. One that ends with dots stands for the whole value.
func (x examples) fill(text string) string {
	return exampleValue.ReplaceAllStringFunc(text, func(shown string) string {
		short, whole := strings.CutSuffix(shown, "...")
		switch value := x[short]; {
		case value == "":
			return shown
		case whole:
			return value
		default:
			return value[:len(short)]
		}
	})
}

// await repeats a command until it prints the expected output, apart from the widths of columns. An example
// that appears there for the first time gets the value that the command has printed.
func (x examples) await(t *testing.T, on shell, e exchange) {
	t.Helper()
	for late := time.After(bound); ; {
		out, err := ends(on(e.command))
		if shown := exampleValue.FindStringSubmatch(e.output); shown != nil && x[shown[1]] == "" {
			x[shown[1]] = string(realValue.Find(out))
		}
		want := x.fill(e.output)
		if matches(spaces.ReplaceAllString(want, " "), spaces.ReplaceAllString(string(out), " ")) {
			return
		}
		select {
		case <-time.After(500 * time.Millisecond):
		case <-late:
			t.Fatalf("%s prints (%v)\n%s\nand not\n%s", e.command, err, out, want)
		}
	}
}
