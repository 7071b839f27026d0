// Package guard checks fencing tokens where the protected writes arrive. It remembers
// the highest token seen for each resource and refuses lower ones.
//
// A lock alone does not protect a resource. A process can check that it holds the
// lock, then be paused until long after the lock has expired, and then write, while
// somebody else holds the lock. So the resource, or a program in front of it, has to
// check the token that comes with each write. Each grant of a lock has a higher token
// than the one before. A token that is lower than one seen before belongs to a holder
// that has lost the lock.
//
//	g, err := guard.Open("/var/lib/reports/tokens")
//	...
//	err = g.Do(ctx, "nightly-report", token, func(ctx context.Context) error {
//		return write(ctx, report)
//	})
//	if errors.Is(err, guard.ErrStale) { ... } // the guard has seen a higher token
//
// Use one resource for one lock: tokens of different locks cannot be compared.
//
// If the data store can compare tokens itself, you need no guard. With the token stored beside the
// data, check and write are one step:
//
//	UPDATE accounts SET balance = ?, token = ? WHERE id = ? AND token <= ?
//
// # What it promises
//
// Once Check or Do has accepted a token, every lower token for that resource is
// refused for ever. The same token is accepted again, because a holder may write more
// than once. With Open, this survives a crash of the process and of the host: a token
// is on disk, synced, before it is accepted. Only one process at a time can open a
// file. While Do runs a write, no other token of that resource is accepted, so a write
// with a lower token cannot come after it.
//
// # What it does not promise
//
// After Check has returned and before your write is done, a higher token may be
// accepted and its holder may write. So use Do, or call Check where nobody else can
// write in between: under a mutex of the resource, or in the transaction that writes.
//
// If the file is deleted or replaced by an old copy, the guard may accept an old token until it has
// seen the next one. So may a guard from InMemory after a restart.
//
// # The file
//
// The file is a log of batches, each with a checksum. Each batch is appended and synced; checks
// that arrive during a sync share the next one. Open removes a damaged last batch as a torn write,
// whose tokens were never accepted; it cannot distinguish later damage from that. A damaged batch
// before an intact one held accepted tokens, so Open fails with ErrCorrupt. When the log is several
// times larger than its content, it is compacted into a new file, which replaces the old one. After
// a failed write or sync the guard accepts nothing any more (ErrFailed): only a new Open can tell
// what is on the disk.
//
// Two other files can exist beside the log. PATH.lock is never removed. PATH.new exists only during
// a compaction; if a crash leaves it behind, the next Open removes it.
//
// # Limits
//
// Each resource takes about 60 bytes of memory plus its name. In the file it takes 10 bytes plus
// its name, and up to four times that before a compaction. A guard remembers at most a million
// resources (change this with WithMaxResources). After that it refuses new ones (ErrFull) and never
// forgets old ones. Forget removes one. A resource's name has 1 to 1024 bytes, of any value.
//
// # Goroutines
//
// A guard has no goroutines of its own. When several callers wait for a sync, one of them
// does it for all.
package guard
