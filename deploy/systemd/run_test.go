package systemd

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// systemd stops a unit with a SIGTERM to each of its processes. The job of raftlock run must get
// only one, because some programs skip their clean-up at the second.
func TestStoppedUnitsJobGetsOneSIGTERM(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no systemd stops a unit that runs raftlock run") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	h := boot(t)
	// The runner expects systemd to signal all processes within 50 ms, so other tests must not take
	// the CPU from it. The unit inherits the priority.
	if err := syscall.Setpriority(syscall.PRIO_PROCESS, h.pid, -20); err != nil {
		t.Logf("raise the priority of systemd: %v", err)
	}
	// After a SIGTERM, the job waits some time for another one, and then dies of the signal.
	const job = `trap 'echo TERM >> /run/signals' TERM; : > /run/signals
until [ -s /run/signals ]; do sleep 0.01 & wait; done
for i in 1 2 3 4 5 6 7 8; do sleep 0.05 & wait; done
trap - TERM; kill $$`
	const unit = `[Unit]
DefaultDependencies=no
[Service]
ExecStart=raftlock run job -- sh /run/job`
	h.must("sh", "-c", `echo "$0" > /run/job; echo "$1" > /run/units/raftlock-job.service; systemctl daemon-reload`, job, unit)
	for stop := range 20 {
		h.must("sh", "-c", "rm -f /run/signals; systemctl start raftlock-job")
		h.until("the job runs", func() error { _, err := h.run("test", "-e", "/run/signals"); return err })
		h.must("systemctl", "stop", "raftlock-job")
		got := fmt.Sprintln(h.must("cat", "/run/signals"), h.must("systemctl", "show", "--value", "--property=Result", "raftlock-job"))
		if got != "TERM success\n" {
			t.Errorf("stop %d: the job's signals and the unit's result: %q", stop, got)
		}
	}
}
