package daemon

import (
	"os"
	"path/filepath"
	"syscall"

	"github.com/raftlock/raftlock/uds"
)

// GroupWithoutKey returns the id of the group that should be unable to read the key file: that of the
// application socket. It returns 0 if applications do not see the file, whatever its mode.
// agentGroup is the group in which the agent runs.
func (o Options) GroupWithoutKey(agentGroup int) int {
	if o.KeyFile == "" || o.KeyIsCredential || inSecretVolume(o.KeyFile) {
		return 0
	}
	socket := o.Socket
	if o.AppListener != nil {
		socket = o.AppListener.Addr().String()
	} else if o.SocketGroup != "" {
		id, _ := uds.GroupID(o.SocketGroup) // Validate reports an unknown group
		return id
	}
	if info, err := os.Stat(socket); err == nil {
		return int(info.Sys().(*syscall.Stat_t).Gid)
	}
	return agentGroup
}

// inSecretVolume reports whether kubelet has written the file. It always lets the pod's group read
// such a file, but only containers that mount the volume see it.
func inSecretVolume(path string) bool {
	_, err := os.Readlink(filepath.Join(filepath.Dir(path), "..data"))
	return err == nil
}
