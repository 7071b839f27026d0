// Package linear checks whether the history of one lock is linearizable. Each step takes
// effect at one instant between its beginning and its end. The package searches for an
// order of these instants in which a correct lock would behave as the history says.
// Porcupine does the search.
package linear

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Step is one change of a lock, or one observation of it.
type Step struct {
	Kind  Kind
	Token uint64 // the token of the grant that the step is about; 0 if it is about none
}

// Kind is the kind of a step.
type Kind string

// The kinds. Their texts are used in the error about a step that does not fit into any
// order.
const (
	Grant   Kind = "the grant with"
	End     Kind = "the end of"
	Read    Kind = "a read that tells"
	Refusal Kind = "a refusal, without"
)

func (s Step) String() string { return fmt.Sprintf("%s token %d", s.Kind, s.Token) }

// History has all steps of one lock. Their order in it does not matter.
type History []porcupine.Operation

// Add adds a step that took effect between two times.
func (h *History) Add(from, to time.Duration, kind Kind, token uint64) {
	*h = append(*h, porcupine.Operation{Input: Step{kind, token}, Call: int64(from), Return: int64(to)})
}

// Check searches for a valid order of the steps. The search takes no longer than within,
// if that is not 0. If there is no such order, stuck is the step at which the search
// could not continue.
func (h History) Check(within time.Duration) (result porcupine.CheckResult, stuck porcupine.Operation) {
	if result = porcupine.CheckOperationsTimeout(oneLock, h, within); result != porcupine.Illegal {
		return result, stuck
	}
	_, info := porcupine.CheckOperationsVerbose(oneLock, h, within)
	for _, order := range append(info.PartialLinearizations()[0], nil) {
		first := porcupine.Operation{Return: math.MaxInt64}
		for i, x := range h {
			if x.Return <= first.Return && !slices.Contains(order, i) {
				first = x
			}
		}
		if first.Return > stuck.Return {
			stuck = first
		}
	}
	return result, stuck
}

// lock is the state of a lock: the holder's token, or 0 if nobody holds it, and the
// newest token.
type lock struct{ holder, newest uint64 }

var oneLock = porcupine.Model{
	Init: func() any { return lock{} },
	Step: func(before, input, _ any) (bool, any) {
		l, s := before.(lock), input.(Step)
		switch s.Kind {
		case Grant:
			return l.holder == 0 && s.Token > l.newest, lock{s.Token, s.Token}
		case End:
			return l.holder == s.Token, lock{0, l.newest}
		case Refusal:
			return l.holder != 0, l
		}
		return l.holder == s.Token, l
	},
}
