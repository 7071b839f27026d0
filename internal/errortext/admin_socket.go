package errortext

import "strings"

// IsAdminSocket reports whether err comes from a gRPC server without the lock service, as on an agent's
// admin socket. Only gRPC's text tells that from the unknown method of an older agent.
func IsAdminSocket(err error) bool { return lacksService(err, "raftlock.v1.RaftLock") }

// IsOtherSocket is like IsAdminSocket, for a call to any service.
func IsOtherSocket(err error) bool { return lacksService(err, "") }

func lacksService(err error, name string) bool {
	return err != nil && strings.Contains(err.Error(), "unknown service "+name)
}

// AdminSocket explains an error for which IsAdminSocket is true.
const AdminSocket = "this is the admin socket, or another program's: locks need the agent's --socket, usually raftlock.sock"
