package fence

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// patience limits each wait. It is long, because the host may be busy.
const patience = 2 * time.Minute

// A process reads lines and answers with lines.
type process struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *os.File
	lines  *bufio.Reader
}

// pipe gives cmd its input and output, and calls start.
func pipe(cmd *exec.Cmd, start func() error) (*process, error) {
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, theirs, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd.Stdout, cmd.Stderr = theirs, theirs
	return &process{cmd, input, output, bufio.NewReader(output)}, start()
}

func (p *process) line() (string, error) {
	_ = p.output.SetReadDeadline(time.Now().Add(patience))
	line, err := p.lines.ReadString('\n')
	return strings.TrimSpace(line), err
}

// A session is one connection of a command-line client.
type session struct {
	*process
	store store
}

func dial(s store) (*session, error) {
	cmd := exec.Command(s.Client[0], s.Client[1:]...)
	// The user's other variables could name another server. Without PATH, psql complains that it cannot find itself.
	cmd.Env = []string{"LC_ALL=C.UTF-8", "PATH=" + os.Getenv("PATH")}
	p, err := pipe(cmd, cmd.Start)
	return &session{p, s}, err
}

func (s *session) close() {
	_ = s.input.Close()
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
	_ = s.output.Close()
}

// A refusal is an error of the server or the client. Its code is an SQLSTATE, or the first word of an error of Redis.
type refusal struct{ code, text string }

func (r refusal) Error() string { return r.text }

// Besides the servers' codes, code returns these.
const (
	ok           = ""
	disconnected = "disconnected"
)

const (
	stale    = "RL001"
	invalid  = "RL002"
	unfenced = "RL003"
	retry    = "40001"
)

func code(err error) string {
	if r, is := errors.AsType[refusal](err); is {
		return r.code
	} else if err != nil {
		return err.Error()
	}
	return ok
}

// errorLine finds the code in the errors of psql, mysql and redis-cli.
var errorLine = regexp.MustCompile(`(?m)ERROR:  (\w{5}):|^ERROR \d+ \((\w{5})\)|^(RL00\d|ERR|LOADING|WRONGTYPE) `)

const endOfAnswer = "end-of-answer"

// send does not wait for the answer.
func (s *session) send(statements string) {
	end := map[kind]string{postgres: `\echo %s`, mysql: "SELECT '%s';", redis: "ECHO %s"}[s.store.Kind]
	_, _ = fmt.Fprintf(s.input, "%s\n"+end+"\n", statements, endOfAnswer) // answer reports a client that has exited
}

// answer returns the output of what was sent, and the first error in it.
func (s *session) answer() (string, error) {
	var text string
	for {
		line, err := s.line()
		text += line + "\n"
		if errors.Is(err, io.EOF) || strings.HasPrefix(line, "ERROR") && connectionLost.MatchString(line) {
			return "", refusal{disconnected, text}
		} else if err != nil {
			return "", fmt.Errorf("%w, after %q", err, text)
		} else if line == endOfAnswer {
			break
		}
	}
	text = strings.TrimSpace(strings.TrimSuffix(text, endOfAnswer+"\n"))
	if m := errorLine.FindStringSubmatch(text); m != nil {
		if strings.HasPrefix(m[0], "ERROR 1020 ") { // MariaDB has no SQLSTATE for a conflict with the snapshot
			return "", refusal{retry, text}
		}
		return "", refusal{m[1] + m[2] + m[3], text}
	}
	return text, nil
}

// connectionLost matches the errors after which mysql goes on without a server.
var connectionLost = regexp.MustCompile(`^ERROR (2002|2006|2013|4031) `)

func (s *session) do(statements string) (string, error) {
	s.send(statements)
	return s.answer()
}

// A client is a session whose errors fail the test.
type client struct {
	*session
	t testing.TB
}

func (s store) connect(t testing.TB) client {
	t.Helper()
	session, err := dial(s)
	must(t, err)
	t.Cleanup(session.close)
	return client{session, t}
}

func (c client) run(statements string) string {
	c.t.Helper()
	out, err := c.do(statements)
	if err != nil {
		c.t.Fatalf("%s: %v", statements, err)
	}
	return out
}

// gets waits for the answer to what was sent.
func (c client) gets(want string) {
	c.t.Helper()
	if _, err := c.answer(); code(err) != want {
		c.t.Fatalf("got the code %q, want %q: %v", code(err), want, err)
	}
}

func (c client) expect(want, statements string) {
	c.t.Helper()
	if _, err := c.do(statements); code(err) != want {
		c.t.Fatalf("%.200s: got the code %q, want %q: %v", statements, code(err), want, err)
	}
}

var must = devagent.Must
