//go:build portable

package uds

import (
	"cmp"
	"os"

	"github.com/raftlock/raftlock/internal/procstat"
)

// lookUp stands in for the sysctl of macOS.
func lookUp(pid int32) (p process, err error) {
	line, err := os.ReadFile(procPath(pid, "stat"))
	stat, ok := procstat.Parse(line)
	if !ok {
		return p, cmp.Or(err, os.ErrInvalid)
	}
	return process{command: stat.Command, started: stat.StartTicks, zombie: stat.Exited}, nil
}
