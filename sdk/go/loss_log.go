package raftlock

import "context"

// newlyLostMax limits the losses that wait for the logger. Further ones are not logged.
const newlyLostMax = 100_000

// noteLoss has a lost lock logged. The caller holds mu.
func (s *Session) noteLoss(l *Lock) {
	if len(s.newlyLost) < newlyLostMax {
		s.newlyLost = append(s.newlyLost, l)
	}
	signal(s.wakeLogger)
}

// logLosses has a goroutine of its own, because the application's logger can block, for example on a full
// pipe. The contexts of other locks must still end at their deadlines.
func (s *Session) logLosses(ctx context.Context) {
	for last := false; !last; {
		select {
		case <-s.wakeLogger:
		case <-ctx.Done():
			last = true // the session's end loses locks too
		}
		s.mu.Lock()
		lost := s.newlyLost
		s.newlyLost = nil
		s.mu.Unlock()
		for _, l := range lost {
			s.log.Warn("lock lost", "lock", l.name, "token", l.token, "error", l.err)
		}
	}
}
