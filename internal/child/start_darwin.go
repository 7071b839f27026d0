package child

import "os/exec"

// macOS has no parent-death signal.
func start(cmd *exec.Cmd) error { return cmd.Start() }
