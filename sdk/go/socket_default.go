//go:build !darwin && !portable

package raftlock

// socketPathMax is the longest path, in bytes, that fits into the kernel's sockaddr_un.
const socketPathMax = 107

// podSocket is the path inside a pod: its containers share a directory, not a single socket.
const podSocket = "/run/raftlock/raftlock.sock"

// usualSockets lists where Socket looks for an agent.
func usualSockets() []string { return []string{DefaultSocket, podSocket} }
