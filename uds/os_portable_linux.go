//go:build portable

package uds

import (
	"bytes"
	"os"
)

// lookUp stands in for the sysctl of macOS.
func lookUp(pid int32) (p process, err error) {
	line, err := os.ReadFile(procPath(pid, "stat"))
	if err == nil {
		p.command, p.started, err = parseStat(line)
	}
	if err == nil {
		const state, threads = 0, 17
		fields := bytes.Fields(line[bytes.LastIndexByte(line, ')')+1:])
		p.zombie = string(fields[state]) == "Z" && string(fields[threads]) == "1"
	}
	return p, err
}
