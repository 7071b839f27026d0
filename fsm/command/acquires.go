package command

import "cmp"

// AcquireOf returns the Acquire message of a session's request for a lock, and nil for any other
// command.
func AcquireOf(c *Command) *Acquire {
	return cmp.Or(c.GetAcquire(), c.GetTake().GetAcquire(), c.GetLongTake().GetAcquire())
}

// PlainAcquireOf returns the PlainAcquire message of a plain request for a lock, and nil for any
// other command.
func PlainAcquireOf(c *Command) *PlainAcquire {
	return cmp.Or(c.GetPlainAcquire(), c.GetPlainTake().GetAcquire(), c.GetLongPlainTake().GetAcquire(), SoleTakeOf(c).GetAcquire())
}

// SoleTakeOf returns the message of a plain request for a lock that has an acquire id, and nil for any other command.
func SoleTakeOf(c *Command) *SolePlainTake { return cmp.Or(c.GetSolePlainTake(), c.GetPlainTry()) }

// PlainMayWait reports whether c is a plain request that joins the queue of a held lock.
func PlainMayWait(c *Command) bool {
	return PlainAcquireOf(c).GetRequestId() != "" && c.GetPlainTry() == nil
}

// TermsOf returns the terms of a request for a lock, or nil if it has none.
func TermsOf(c *Command) *Terms {
	return cmp.Or(c.GetTake().GetTerms(), c.GetLongTake().GetTerms(), c.GetPlainTake().GetTerms(), c.GetLongPlainTake().GetTerms(),
		SoleTakeOf(c).GetTerms())
}

// SetTake makes c a session's request with these terms. It chooses the oldest kind that allows them.
func (c *Command) SetTake(a *Acquire, t *Terms) {
	take := &Take{Acquire: a, Terms: t}
	if t.GetLeastNanos() > MinimumNanosMaxFirst {
		c.Kind = &Command_LongTake{LongTake: take}
	} else {
		c.Kind = &Command_Take{Take: take}
	}
}

// SetPlainTake is SetTake for a plain request.
func (c *Command) SetPlainTake(a *PlainAcquire, t *Terms) {
	take := &PlainTake{Acquire: a, Terms: t}
	if t.GetLeastNanos() > MinimumNanosMaxFirst {
		c.Kind = &Command_LongPlainTake{LongPlainTake: take}
	} else {
		c.Kind = &Command_PlainTake{PlainTake: take}
	}
}

// NewElapse returns the command for a minimum time that has been changed so many times.
func NewElapse(e *Elapse, changes uint64) *Command {
	if changes == 0 {
		return &Command{Kind: &Command_Elapse{Elapse: e}}
	}
	return &Command{Kind: &Command_ElapseChanged{ElapseChanged: &ElapseChanged{Elapse: e, Changes: changes}}}
}

// ElapseOf returns the arguments of NewElapse. For any other command, e is nil.
func ElapseOf(c *Command) (e *Elapse, changes uint64) {
	return cmp.Or(c.GetElapse(), c.GetElapseChanged().GetElapse()), c.GetElapseChanged().GetChanges()
}
