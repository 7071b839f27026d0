// Package detourtext words why a voter or standby on a detour is not ready, and recognizes those words.
//
// Clients compute readiness themselves, so the reason travels in the status's field "starting". Whoever
// shows that field to a person asks [Is], because such an agent is not starting.
package detourtext

import "strings"

const prefix = "no direct path to the leader "

// Reason names the broken path.
func Reason(leader, address string) string { return prefix + leader + " at " + address }

// Is reports whether text comes from Reason.
func Is(text string) bool { return strings.HasPrefix(text, prefix) }
