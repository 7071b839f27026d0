package daemon

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/faults"
)

const (
	// testStepTimeout limits the start of a test agent, and each command. Without it, an agent that
	// hangs would never see the end of its input.
	testStepTimeout = 5 * time.Minute
	// testLineMax is the size of the longest command.
	testLineMax = 64 << 10
)

// RunTest runs an agent for the tests of an application, until in ends or ctx does. When the agent can
// grant a lock, RunTest writes its sockets to out. It then answers each command of package faults
// on in with one line. opt must be for --dev.
//
// If ctx ends first, one goroutine still reads from in after RunTest has returned.
func RunTest(ctx context.Context, opt options.Options, in io.Reader, out io.Writer) error {
	reached := make(chan struct{})
	opt.Test, opt.Reached = true, func() { close(reached) }
	d, err := Open(opt)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	var served error
	var serving sync.WaitGroup
	serving.Go(func() {
		defer stop()
		select {
		case <-reached:
			d.serveFaults(ctx, in, out)
		case <-time.After(testStepTimeout):
			served = fmt.Errorf("the agent could not grant a lock within %s", testStepTimeout)
		case <-ctx.Done():
		}
	})
	err = d.Run(ctx)
	stop()
	serving.Wait()
	return errors.Join(err, served)
}

func (d *Daemon) serveFaults(ctx context.Context, in io.Reader, out io.Writer) {
	answers := json.NewEncoder(out) // its errors are ignored: only the end of the input stops the agent
	_ = answers.Encode(struct {
		Socket      string `json:"socket"`
		AdminSocket string `json:"admin_socket"`
	}{d.opt.Socket, d.opt.AdminSocket})
	lines := make(chan []byte)
	go readLines(ctx, in, lines)
	injector := faults.Injector{Agent: d.agent, Network: d.cuttable}
	for {
		select {
		case <-ctx.Done():
			return
		case line, open := <-lines:
			if !open {
				return
			}
			step, cancel := context.WithTimeout(ctx, testStepTimeout)
			if err := injector.Do(step, line); err != nil {
				_ = answers.Encode(map[string]string{"error": err.Error()})
			} else {
				_ = answers.Encode(map[string]bool{"ok": true})
			}
			cancel()
		}
	}
}

// readLines sends each line of in, and closes lines at its end. It cuts long lines off at
// testLineMax.
func readLines(ctx context.Context, in io.Reader, lines chan<- []byte) {
	defer close(lines)
	reader := bufio.NewReaderSize(in, testLineMax)
	for {
		start, more, err := reader.ReadLine()
		if err != nil {
			return
		}
		line := append([]byte(nil), start...)
		for more && err == nil {
			_, more, err = reader.ReadLine()
		}
		select {
		case lines <- line:
		case <-ctx.Done():
			return
		}
	}
}
