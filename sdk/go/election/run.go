package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/failure"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

const (
	// campaignEvery is the shortest time between the starts of two campaigns of Run.
	campaignEvery = time.Second
	// Work that returns within shortTerm, shortTermsMax times in a row, has probably left something
	// running in the background.
	shortTerm     = 100 * time.Millisecond
	shortTermsMax = 3

	campaignRepeated = "campaign failed, and will be repeated"
)

// Run takes part in the election until ctx ends. Whenever this process is elected, Run calls work
// with the lock of that term. The context of work ends when the term is lost, when an administrator
// revokes it, when ctx ends, and at Resign and Close; context.Cause says why. Run campaigns again only
// after work has returned, so two calls of work never overlap. Campaigns start at least a second apart.
// docs/work.md says when the lock is free, and what is logged (see Client.Logger).
//
// If work returns nil, Run resigns and campaigns again. If it returns an error while this process
// still leads, Run resigns and returns that error. An error after the term has ended is probably a
// result of that, so Run logs it and campaigns again.
//
// Run outlasts outages and limits. It returns ctx's error, the error of work, or an error that waiting
// does not cure: ErrInvalid, ErrDenied, ErrClock, ErrClosed, or ErrSessionEnded if New was given a
// session. Two calls of Run compete like two processes.
func (e *Election) Run(ctx context.Context, value string, work func(ctx context.Context, term *raftlock.Lock) error) error {
	if work == nil {
		return fmt.Errorf("election %s: %w: work is nil", errortext.Quote(e.name), raftlock.ErrInvalid)
	}
	r := &run{Election: e, group: e.group(), work: work}
	defer r.group.Lines.Flush() // the program may exit next
	for ctx.Err() == nil {
		next := time.After(campaignEvery)
		if err := r.campaignAndLead(ctx, value); err != nil {
			if ctx.Err() == nil && r.group.Closed() == nil {
				r.warn("this process has left the election", "error", err)
			}
			return err
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// run is one call of Run.
type run struct {
	*Election
	group *managed.Group
	work  func(context.Context, *raftlock.Lock) error

	refusal    string // why the last campaign failed, if it did
	shortTerms int    // in a row; it stays at shortTermsMax once that is logged
}

// campaignAndLead returns the error that ends Run, or nil.
func (r *run) campaignAndLead(ctx context.Context, value string) error {
	if err := r.group.Closed(); err != nil {
		return fmt.Errorf("election %s: %w", errortext.Quote(r.name), err)
	}
	term, err := r.acquire(ctx, value)
	switch {
	case err == nil:
		r.refusal = ""
		return r.lead(ctx, term)
	case ctx.Err() != nil:
		return nil
	case failure.Permanent(err):
		return err
	}
	refusal := err.Error()
	if e, ok := errors.AsType[*raftlock.Error](err); ok {
		refusal = e.Reason.String() // the text may have changing numbers
	}
	if refusal != r.refusal {
		r.refusal = refusal
		r.warn(campaignRepeated, "error", err)
	}
	return nil
}

// lead calls work for one term, and resigns afterwards. It returns the error that ends Run, or nil.
func (r *run) lead(ctx context.Context, term *raftlock.Lock) error {
	// After an error the lock is already lost, or the session goes on releasing it.
	defer func() { _ = term.Unlock(ctx) }()
	w, err := r.group.Begin(ctx, term, fmt.Errorf("election %q: %w", r.name, raftlock.ErrRevoked))
	if err != nil {
		return fmt.Errorf("election %q: %w", r.name, err)
	}
	defer w.End(ctx)
	r.setTerm(term, w)

	working, began := w.Context(), time.Now()
	err = r.work(working, term)
	undisturbed := term.Valid() && !isRevoked(term) && working.Err() == nil
	r.countTerm(err == nil && undisturbed && time.Since(began) < shortTerm)
	switch stopped := errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(working)); {
	case err == nil, stopped && ctx.Err() != nil:
		return nil
	case ctx.Err() != nil, undisturbed:
		return err
	case !stopped && !errors.Is(err, raftlock.ErrLost):
		r.warn("the leader's work failed after its term had ended", "error", err)
	}
	return nil
}

func (r *run) countTerm(short bool) {
	switch {
	case r.shortTerms == shortTermsMax:
	case !short:
		r.shortTerms = 0
	default:
		if r.shortTerms++; r.shortTerms == shortTermsMax {
			r.warn("the leader's work returns at once, which ends its term; it should run until its context ends")
		}
	}
}

// warn logs to the client's logger if it was given one, and otherwise to the session's.
func (e *Election) warn(message string, details ...any) {
	log := e.group().Log()
	if e.client != nil && e.client.Logger() != slog.Default() {
		log = e.client.Logger()
	}
	e.group().Lines.Warn(log, message, append([]any{"lock", e.name}, details...)...)
}

func isRevoked(l *raftlock.Lock) bool {
	select {
	case <-l.Revoked():
		return true
	default:
		return false
	}
}
