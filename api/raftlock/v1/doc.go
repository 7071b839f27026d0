// Package raftlockv1 is the public contract between an application and the agent on its host: the
// messages and the service of the Unix socket, generated from the .proto files beside it, which
// document each call and whether it is safe to retry.
//
// It promises that fields and reasons are only ever appended. It has no logic, owns no goroutine,
// and imports nothing else of this module, so importing it adds no other RaftLock code to an
// application.
package raftlockv1
