package docs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/child"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// bound is longer than any block should take.
const bound = 2 * time.Minute

// documented is the address that pages use for --http.
const documented = "127.0.0.1:7951"

var bin string

func TestMain(m *testing.M) {
	if workflow := os.Getenv(workflowVariable); workflow != "" {
		if err := githubWorker(workflow); err != nil {
			log.Fatal(err)
		}
		return
	}
	needs.SlowPackage(m)
	devagent.FindServers()
	os.Exit(devagent.Main(m, root, &bin))
}

// This test types everything that a page tells people to type, in the same order.
func TestPagesWork(t *testing.T) {
	for _, page := range pages(t) {
		t.Run(page, func(t *testing.T) {
			var todo []block
			for _, b := range blocks(page, read(t, page)) {
				if !b.elsewhere() && runs[b.language] != nil {
					todo = append(todo, b)
				}
			}
			if len(todo) == 0 {
				return
			}
			t.Parallel()
			r := newReader(t)
			for _, b := range todo {
				if t.Failed() {
					return // later blocks need this one
				}
				runs[b.language](r, t, b)
			}
		})
	}
}

var runs map[string]func(*reader, *testing.T, block)

func init() {
	runs = map[string]func(*reader, *testing.T, block){
		"sh": (*reader).sh, "console": (*reader).console, "go": (*reader).goCode, "python": (*reader).python, "json": (*reader).json,
	}
}

// A reader does what one page tells its readers to do.
type reader struct {
	agent *devagent.Agent
	env   []string
	// exports has the export lines of earlier blocks, which also apply to later ones.
	exports []string
	// token is the latest token that a console block has printed. A reader types it in place of the page's.
	token string
}

func newReader(t *testing.T) *reader {
	t.Helper()
	r := &reader{agent: devagent.Start(t, bin)}
	r.env = append(r.agent.Env(), "HOME="+r.agent.Home)
	// The reader's home directory is empty. These variables keep Go from fetching the
	// module's packages again.
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOPATH", "GOFLAGS", "GOPROXY"} {
		out, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		r.env = append(r.env, name+"="+strings.TrimSpace(string(out)))
	}
	return r
}

// command returns a bash command that runs text and stops at the first error (set -e).
func (r *reader) command(text string) *exec.Cmd {
	text = strings.ReplaceAll(text, "./bin/", r.agent.Bin+"/")
	text = strings.ReplaceAll(text, documented, r.agent.HTTP)
	script := "set -euo pipefail\n" + strings.Join(r.exports, "\n") + "\n" + text
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir, cmd.Env = root, r.env
	return cmd
}

// ends runs cmd and returns its output. If cmd takes too long, its whole process group
// is killed.
func ends(cmd *exec.Cmd) (out []byte, err error) {
	cmd.WaitDelay = 5 * time.Second // a daemon may keep the pipes open
	var text bytes.Buffer
	cmd.Stdout, cmd.Stderr = &text, &text
	// A test that is killed must leave no loop behind that waits for its agents.
	if err := child.Start(cmd); err != nil {
		return nil, err
	}
	late := time.AfterFunc(bound, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	defer late.Stop()
	err = cmd.Wait()
	return text.Bytes(), err
}

func (r *reader) sh(t *testing.T, b block) {
	t.Helper()
	r.bash(t, b, b.text)
}

// hostPrograms finds the programs of a block that a minimal host does not have.
var hostPrograms = regexp.MustCompile(`\b(curl|jq)\b`)

// bash runs text, which is a part of block b, and returns what it printed.
func (r *reader) bash(t *testing.T, b block, text string) string {
	t.Helper()
	needs.Programs(t, hostPrograms.FindAllString(text, -1)...)
	if _, ok := b.mark("in the background"); ok {
		r.background(t, text)
		return ""
	}
	if r.token != "" {
		text = jsonToken.ReplaceAllString(text, "${1}"+r.token)
	}
	out, err := ends(r.command(text))
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, "export ") {
			r.exports = append(r.exports, line)
		}
	}
	if want, got := wanted(t, b), status(err); got != want {
		t.Errorf("%s: status %d, want %d (%v)\n%s\n%s", b, got, want, err, text, out)
	}
	return string(out)
}

// holding finds the lock that a command of a page holds while it runs.
var holding = regexp.MustCompile(`raftlock run (?:--\S+ )*(\S+) -- `)

// background starts a command that a page leaves running in another terminal. It
// returns once the command has its lock: a person would see that, or would at
// least be slower than the command.
func (r *reader) background(t *testing.T, text string) {
	t.Helper()
	lock := holding.FindStringSubmatch(text)
	if lock == nil {
		t.Fatalf("only raftlock run is known to run in the background: %s", text)
	}
	devagent.Run(t, r.command(text))
	held := "until ./bin/raftlock get --json '" + lock[1] + `' | grep -q '"held": *true'; do :; done`
	if out, err := ends(r.command(held)); err != nil {
		t.Fatalf("%s does not get its lock: %v\n%s", text, err, out)
	}
}

// wanted returns the exit status that the block must have.
func wanted(t *testing.T, b block) int {
	t.Helper()
	text, ok := b.mark("exits with")
	if !ok {
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: exits with %q", b, text)
	}
	return n
}

func status(err error) int {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return exit.ExitCode()
	}
	return -1
}

// An exchange is a command of a console block, and the output that the page shows for it.
type exchange struct{ command, output string }

// exchanges splits a console block. A command is a line that begins with "$ ", with the lines
// that a backslash or && joins to it.
func exchanges(console string) (all []exchange) {
	for _, part := range strings.Split("\n"+console, "\n$ ")[1:] {
		e := exchange{output: part}
		for joined := true; joined; {
			var line string
			line, e.output, _ = strings.Cut(e.output, "\n")
			e.command += line + "\n"
			joined = strings.HasSuffix(line, `\`) || strings.HasSuffix(line, "&&")
		}
		all = append(all, e)
	}
	return all
}

func (r *reader) console(t *testing.T, b block) {
	t.Helper()
	for _, e := range exchanges(b.text) {
		got := r.bash(t, b, e.command)
		if !prints(e.output, got) {
			t.Errorf("%s: %s prints\n%s\nand not\n%s", b, strings.TrimSpace(e.command), got, e.output)
		}
		if token := jsonToken.FindStringSubmatch(got); token != nil {
			r.token = token[2]
		}
	}
}

var jsonToken = regexp.MustCompile(`("(?:version|token)": ?"?)([0-9]+)`)

var number = regexp.MustCompile(`[0-9]+([.][0-9]+)*`)

// prints reports whether the output got agrees with what the page shows, except for numbers.
func prints(said, got string) bool {
	return matches(number.ReplaceAllString(said, "0"), number.ReplaceAllString(got, "0"))
}

// matches reports whether got is the text said, in which "..." stands for any text.
func matches(said, got string) bool {
	parts := strings.Split(strings.TrimSpace(said), "...")
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return regexp.MustCompile(`(?s)^` + strings.Join(parts, ".*") + `$`).MatchString(strings.TrimSpace(got))
}

func TestPrints(t *testing.T) {
	for _, c := range []struct {
		name, said, got string
		want            bool
	}{
		{"the same", "a b\n", "a b", true},
		{"other numbers", "token 12, 3.5ms\n", "token 4711, 12ms\n", true},
		{"anything", "a...z", "a\nb\nz", true},
		{"another word", "held", "free", false},
		{"more", "a", "a\nb", false},
		{"a dot is a dot", "a.b", "axb", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := prints(c.said, c.got); got != c.want {
				t.Errorf("prints(%q, %q) = %v", c.said, c.got, got)
			}
		})
	}
}

func (r *reader) json(t *testing.T, b block) {
	t.Helper()
	if !json.Valid([]byte(b.text)) {
		t.Errorf("%s is no JSON", b)
	}
}

// fragment is the package into which a part of a program is put to compile it. It is no
// program, because linking takes longer than compiling.
const fragment = `package part

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
)

var (
	_ = cmp.Or[error]
	_ = errors.Is
	_ = fmt.Println
	_ = httpguard.Handler
	_ raftlock.Lock

	// What the reader of examples/payment/README.md has.
	payments http.Handler
	isPaid   func(ctx context.Context, order string, token uint64) (bool, error)
	pay      func(ctx context.Context, order string, token uint64) error
)

func part(ctx context.Context, client *raftlock.Client, tokens *guard.Guard, token uint64, write func(context.Context) error) error {
	{
%s
	}
	return nil
}
`

// dots matches a line of dots, which the reader of the page has to fill in.
var dots = regexp.MustCompile(`(?m)^\s*\.\.\.\s*$`)

// unused matches errors of the compiler that only parts of a program have.
var unused = regexp.MustCompile(`(?m)^.*(declared and not used|too many errors|^#).*\n?`)

func (r *reader) goCode(t *testing.T, b block) {
	t.Helper()
	text, whole := b.text, strings.HasPrefix(b.text, "package ")
	if !whole {
		text = fmt.Sprintf(fragment, dots.ReplaceAllString(text, "if err != nil { return err }"))
	}
	dir := t.TempDir()
	source, program := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	if err := os.WriteFile(source, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-buildvcs=false", "-gcflags=-e", "-o", program, source)
	build.Dir, build.Env = root, r.env
	out, err := build.CombinedOutput()
	if left := unused.ReplaceAll(out, nil); err != nil && (whole || len(bytes.TrimSpace(left)) > 0) {
		t.Errorf("%s does not compile: %v\n%s", b, err, out)
		return
	}
	if whole {
		r.bash(t, b, program)
	}
}

func (r *reader) python(t *testing.T, b block) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "main.py")
	if err := os.WriteFile(file, []byte(b.text), 0o600); err != nil {
		t.Fatal(err)
	}
	python, env := devagent.Python(t, root)
	r.env = append(r.env, env...)
	r.bash(t, b, python+" "+file)
}
