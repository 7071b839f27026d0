package audit

import (
	"io/fs"
	"os"
	"strconv"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// lossReportedFor is long enough for an alert to fire.
const lossReportedFor = 15 * time.Minute

// Trouble says that the file cannot be written, or that events were lost recently. Otherwise it returns nil.
func (l *Log) Trouble() *finding.Finding {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.failure != nil:
		return finding.TenantsAudit.New(finding.Values{"count": l.lost, "error": l.failure})
	case time.Since(l.lostAt) < lossReportedFor:
		return finding.TenantsAuditLost.New(finding.Values{"count": l.lost, "event": strconv.Quote(Dropped)})
	}
	return nil
}

// WritesTo reports whether this is the file that the log has open.
func (l *Log) WritesTo(file fs.FileInfo) bool {
	open, err := l.opened.Load().Stat()
	return err == nil && os.SameFile(open, file)
}

// countLost counts an event that has found no room. The caller holds mu.
func (l *Log) countLost(x Line) {
	l.lost++
	l.lostAt = x.Time
}

func (l *Log) setFailure(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}
