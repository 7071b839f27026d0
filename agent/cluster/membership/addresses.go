package membership

// Locator knows where Raft servers are now. Its answers are hints.
type Locator interface {
	// Address returns the newest known peer address of a Raft server, or false if none is
	// known. It must not block.
	Address(serverID string) (string, bool)
}

// Addresses returns a Raft server's possible addresses: the one that l knows, then the
// one in Raft's configuration. Addresses can be reused, so the caller must check which
// server answers.
func Addresses(l Locator, serverID, configured string) []string {
	hint, ok := l.Address(serverID)
	if !ok || hint == configured || hint == "" {
		return []string{configured}
	}
	return []string{hint, configured}
}
