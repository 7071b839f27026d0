package guard

import "fmt"

// store remembers the record, adds it to a batch, and returns when the batch is on disk.
// The caller must hold the resource's mutex (takeTurn).
func (g *Guard) store(r record) error {
	if g.log == nil {
		g.setHighest(r)
		return nil
	}
	for g.batchBytes+r.size() > batchBytesMax {
		if err := g.awaitSynced(g.batchNumber); err != nil {
			return err
		}
		if err := g.checkOpen(); err != nil {
			return err
		}
	}
	g.setHighest(r)
	g.batch = append(g.batch, r)
	g.batchBytes += r.size()
	return g.awaitSynced(g.batchNumber)
}

func (g *Guard) setHighest(r record) {
	if r.token == forgotten {
		delete(g.highest, r.resource)
		return
	}
	g.highest[r.resource] = r.token
}

// awaitSynced returns when the batch is on disk. If no write is in progress, this goroutine writes
// the batch for all waiters (group commit). The caller holds g.mu, which is unlocked during the
// wait.
func (g *Guard) awaitSynced(batch uint64) error {
	for g.lastSynced < batch && g.err == nil {
		if g.writing {
			g.changed.Wait()
			continue
		}
		g.writeBatch()
	}
	if g.lastSynced >= batch {
		return nil
	}
	return g.err
}

// writeBatch writes the collected batch to disk, and compacts the log if needed. Records that
// arrive in the meantime are collected for the next batch.
func (g *Guard) writeBatch() {
	records, batch := g.batch, g.batchNumber
	g.batch, g.batchBytes = nil, 0
	g.batchNumber++
	g.writing = true
	g.mu.Unlock()
	err := g.log.append(records)
	g.mu.Lock()
	if err == nil {
		g.lastSynced = batch
		g.changed.Broadcast() // callers need not wait for the compaction
		err = g.compact()
	}
	if err != nil {
		g.err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	g.writing = false
	g.changed.Broadcast()
}

// compact rewrites the log when it is several times larger than its live records. The new log may
// contain tokens of the next batch, which is harmless: they are already in g.highest.
func (g *Guard) compact() error {
	if !g.log.tooLong() {
		return nil
	}
	records := make([]record, 0, len(g.highest))
	for resource, token := range g.highest {
		records = append(records, record{resource, token})
	}
	g.mu.Unlock()
	defer g.mu.Lock()
	return g.log.rewrite(records)
}
