package smoke

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func TestGetNamesAWaiterUnderItsHolder(t *testing.T) {
	agent := devagent.Start(t, bin)
	for lock, c := range map[string]struct {
		script string
		copies int // with two, each is the other's rival
	}{
		// Without the variable, the inner run knows as little of the outer one as a program with a client does.
		"run":   {`exec raftlock run $0 -- env -u RAFTLOCK_RUNS raftlock run $0 -- true`, 1},
		"runs":  {`exec raftlock run $0 -- sleep 600`, 2},
		"hold":  {`raftlock hold --pid $$ $0 && exec sh -c 'raftlock hold --pid $$ --wait 1m $0; exit' $0`, 1},
		"holds": {`raftlock hold --pid $$ --wait 1m $0 && exec sleep 600`, 2},
	} {
		t.Run(lock, func(t *testing.T) {
			for range c.copies {
				cmd := agent.Command("raftlock")
				cmd.Path, cmd.Args = "/bin/sh", []string{"sh", "-c", `PATH=$1:$PATH; ` + c.script, lock, agent.Bin}
				devagent.Run(t, cmd)
			}
			var shown string
			devagent.Until(t, time.Minute, "somebody waits", func() error {
				if shown = devagent.Output(t, agent.Command("raftlock", "get", lock)); !strings.Contains(shown, "waiters:  1") {
					return errors.New(shown)
				}
				return nil
			})
			if strings.Contains(shown, "runs under the holder") != (c.copies == 1) {
				t.Error(shown)
			}
		})
	}
}
