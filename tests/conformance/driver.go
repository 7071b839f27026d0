package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A driver is a running program that calls the client under test. README.md has its protocol.
type driver struct {
	*devagent.Process
	commands, answers *os.File
	lines             *bufio.Reader
	// log is the file with its standard error.
	log string
	// group is the id of its process group.
	group int
}

func startDriver(command []string, dir string) (*driver, error) {
	log, err := os.CreateTemp(dir, "driver")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	// The pipes of package exec would be closed when the driver exits, but its fork lives on.
	stdin, commands, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	answers, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, commands.Close())
	}
	defer stdout.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, log
	process, err := devagent.Spawn(cmd)
	if err != nil {
		return nil, errors.Join(err, commands.Close(), answers.Close())
	}
	return &driver{Process: process, commands: commands, answers: answers, lines: bufio.NewReader(answers), log: log.Name(), group: cmd.Process.Pid}, nil
}

// send sends a command. If the driver has exited, the next answer reports that.
func (d *driver) send(words ...any) { _, _ = fmt.Fprintln(d.commands, words...) }

// answer waits for the next line. After an error, the driver can only be stopped.
func (d *driver) answer(ctx context.Context) (string, error) {
	defer context.AfterFunc(ctx, func() { _ = d.answers.SetReadDeadline(time.Now()) })()
	line, err := d.lines.ReadString('\n')
	switch {
	case err == nil:
		return strings.TrimSpace(line), nil
	case ctx.Err() != nil:
		return "", errors.New("the driver did not answer in time")
	default:
		return "", errors.New("the driver has exited")
	}
}

func (d *driver) stop() {
	d.Kill()
	_ = d.commands.Close()
	_ = d.answers.Close()
}
