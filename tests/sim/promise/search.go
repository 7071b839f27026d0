//go:build stepwise

package promise

import (
	"context"
	"slices"
)

// search tries every schedule of a scenario with up to a number of choices.
type search struct {
	scenario  *scenario
	seen      map[uint64]int8 // for each state at rest, the most choices with which it was explored
	hasher    hasher
	schedules int
}

// A turn is a move other than the next pipe's step. at counts the moves before it.
type turn struct {
	at int
	move
}

// explore tries every way to go on after the turns, with at most left choices. w is the world just before
// the last turn, or nil. It returns the first broken promise, or the error of ctx.
func (s *search) explore(ctx context.Context, w *world, turns []turn, left int) error {
	if s.schedules++; s.schedules%256 == 0 && ctx.Err() != nil {
		return ctx.Err()
	}
	if w == nil {
		if w = s.replay(turns); w == nil {
			return nil
		}
	}
	if len(turns) > 0 {
		if err := w.playChecked(turns[len(turns)-1].move); err != nil {
			return err
		}
	}
	var next []turn
	collect := func(m move) {
		if m.cost() <= left {
			next = append(next, turn{len(w.trace), m})
		}
	}
	for p := w.next(); p != atRest; p = w.next() {
		if left > 0 {
			w.alternatives(p, collect)
		}
		if err := w.playChecked(move{pipe: p}); err != nil {
			return err
		}
	}
	if (left > 0 || w.delayed != 0) && s.isNew(w, left) {
		w.alternatives(atRest, collect)
	}
	for _, t := range slices.Backward(next) {
		if w != nil && t.at != len(w.trace) {
			w = nil
		}
		if err := s.explore(ctx, w, append(turns, t), left-t.cost()); err != nil {
			return err
		}
		w = nil // it is used up
	}
	return nil
}

func (s *search) isNew(w *world, left int) bool {
	h := s.hasher.sum(w)
	if was, ok := s.seen[h]; ok && int(was) >= left {
		return false
	}
	s.seen[h] = int8(left)
	return true
}

// replay returns a new world just before the last turn. Where the product ranges over a map, the
// world may go another way than before. If a turn is then impossible, replay returns nil.
func (s *search) replay(turns []turn) *world {
	w := s.scenario.begin()
	for i, t := range turns {
		p := w.next()
		for ; len(w.trace) < t.at && p != atRest; p = w.next() {
			w.play(move{pipe: p})
		}
		possible := false
		w.alternatives(p, func(m move) { possible = possible || m == t.move })
		if !possible {
			return nil
		}
		if i < len(turns)-1 {
			w.play(t.move)
		}
	}
	return w
}
