// Package child starts processes that die with this program, however it ends. Only Linux can
// promise that. There, each child has one goroutine, which ends when the child exits.
package child

import (
	"os/exec"
	"syscall"
)

// Start is like cmd.Start, and the caller must call cmd.Wait. The child gets a process group of its
// own, so Ctrl-C at the terminal does not reach it. The child's own children do not die with it.
func Start(cmd *exec.Cmd) error {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	return start(cmd)
}
