package workers

import (
	"bufio"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
)

//go:embed worker.py
var python string

// Worker describes a sample process that competes for the demo's lock.
type Worker struct {
	Name string
	// Python selects the Python worker instead of the Go worker.
	Python bool
	// Socket is the path of the Unix socket of the worker's agent.
	Socket string
}

// Config is what a Pool needs.
type Config struct {
	// Dir is the directory for the logbook's socket.
	Dir     string
	Workers []Worker
	// Go is the command that runs [Work], with the three fields of a [Job] as its last
	// arguments.
	Go []string
	// Start starts a worker's process, and must ensure that it dies with the demo.
	Start func(*exec.Cmd) error
	// Board shows what the workers do, and what they write.
	Board *show.Board
}

// Pool runs the worker processes and the logbook server that they write to.
type Pool struct {
	server  *http.Server
	workers map[string]*exec.Cmd
	running sync.WaitGroup
}

// PythonProgram returns the path of a Python interpreter, or "" if this host has none.
func PythonProgram() string {
	path, err := exec.LookPath("python3")
	if err != nil {
		return ""
	}
	return path
}

// Start starts the logbook and all workers.
func Start(c Config) (*Pool, error) {
	p := &Pool{workers: map[string]*exec.Cmd{}}
	logbook := filepath.Join(c.Dir, "logbook.sock")
	_ = os.Remove(logbook) // an earlier demo may have left its socket behind
	server, l, err := serveLogbook(logbook, c.Board)
	if err != nil {
		return nil, err
	}
	p.server = server
	p.running.Go(func() { _ = server.Serve(l) }) // it returns when Close is called
	for _, w := range c.Workers {
		command := c.Go
		if w.Python {
			command = []string{PythonProgram(), "-c", python}
		}
		cmd := exec.Command(command[0], append(slices.Clone(command[1:]), w.Name, w.Socket, logbook)...)
		if !w.Python {
			cmd.Args[0] = "raftlock" // the name that ps shows
		}
		if err := p.start(c, w.Name, cmd); err != nil {
			p.Close()
			return nil, fmt.Errorf("start the worker %s: %w", w.Name, err)
		}
	}
	return p, nil
}

func (p *Pool) start(c Config, name string, cmd *exec.Cmd) error {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(cmd); err != nil {
		return err
	}
	p.workers[name] = cmd
	p.running.Go(func() {
		read(out, name, c.Board)
		_ = cmd.Wait() // no need to report the exit: the worker's updates on the page just stop
	})
	return nil
}

// read copies a worker's status reports to the board until the worker exits.
func read(out io.Reader, name string, board *show.Board) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var r report
		if err := json.Unmarshal(lines.Bytes(), &r); err == nil {
			board.Report(name, r.Doing, r.Token)
		}
	}
}

// Pause stops a worker (SIGSTOP), or resumes it. It returns false if there is no such worker.
func (p *Pool) Pause(name string, pause bool) bool {
	w := p.workers[name]
	if w == nil {
		return false
	}
	signal := syscall.SIGCONT
	if pause {
		signal = syscall.SIGSTOP
	}
	_ = w.Process.Signal(signal) // it fails only if the worker has ended
	return true
}

// Close kills the workers and closes the logbook.
func (p *Pool) Close() {
	for _, w := range p.workers {
		_ = w.Process.Kill()
	}
	_ = p.server.Close()
	p.running.Wait()
}
