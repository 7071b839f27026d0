// Package detourtext words why a voter or standby on a detour is not ready.
package detourtext

// Reason names the broken path. The CLI of 0.15.0 searches for its first words.
func Reason(leader, address string) string {
	return "no direct path to the leader " + leader + " at " + address
}
