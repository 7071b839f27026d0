package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// This file has plain callers that share a lock. Each hold of one owner has the same session, sequence and
// token for as long as anybody else shares the lock, so a late command could end the wrong one.

const (
	sharedLock = "shared"
	sharers    = 3
)

// beginSharing starts the sharers and their operator, in half of the schedules.
func (s *Schedule) beginSharing() {
	if s.c.W.Rand("sharers").IntN(2) == 0 {
		return
	}
	for n := range sharers {
		s.workers.Go(func() { s.share(n) })
	}
	s.workers.Go(s.revokeSharers)
}

// share takes sharedLock again and again, until the schedule halts. Nobody else uses its owner name,
// so nothing excuses the loss of a hold that it has not released.
func (s *Schedule) share(n int) {
	rng := s.c.W.Rand(fmt.Sprint("sharer/", n))
	var holds []*plainHold
	for unknown := 0; s.stop.Err() == nil; s.rest(rng, time.Second) {
		ask := &command.PlainAcquire{Owner: fmt.Sprintf("sharer%d-%d", n, unknown), Lock: sharedLock, TtlNanos: uint64(scheduleTTLs[rng.IntN(2)])}
		if rng.IntN(2) == 0 {
			ask.RequestId = "request"
		}
		ctx, cancel := context.WithTimeout(s.stop, 5*time.Second)
		if h := s.plainAcquire(ctx, s.c.pick(rng, s.c.everybody()), ask, &command.Terms{Mode: command.Mode_MODE_SHARED}, false); h != nil {
			s.c.Checks.count("shared plain holds")
			holds = append(holds, h)
			if s.plainUse(ctx, h, time.Duration(ask.TtlNanos), rng) && rng.IntN(2) == 0 {
				for _, h := range holds { // they may all be the same one
					h.giveUp()
				}
				holds = nil
				if !h.release(ctx) {
					unknown++ // the release may still come, and end this owner's next hold
				}
			}
		}
		cancel()
	}
}

// revokeSharers force-releases the hold of one sharer after another.
func (s *Schedule) revokeSharers() {
	rng := s.c.W.Rand("operator")
	for ; s.stop.Err() == nil; s.rest(rng, 2*time.Second) {
		info, via := s.lockInfo(sharedLock), s.c.pick(rng, s.c.present())
		if len(info.HeldBy) == 0 || !via.Host.Up() {
			continue
		}
		holder := one(rng, info.HeldBy)
		ctx, cancel := context.WithTimeout(s.stop, time.Second)
		_, _ = via.local().Plain().Propose(ctx, &command.Command{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{
			Lock: sharedLock, Token: holder.Token, Holder: holder.Session, How: command.Reclaim_HOW_REVOKE, By: "schedule",
		}}})
		cancel()
	}
}
