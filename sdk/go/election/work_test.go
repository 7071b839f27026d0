package election_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

const grace = 7 * time.Second

// logBuffer is a log that a test may read at any time.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
	open chan struct{} // if it is set, writes wait until it is closed
}

func (b *logBuffer) Write(p []byte) (int, error) {
	if b.open != nil {
		<-b.open
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) logger() raftlock.Option {
	return raftlock.WithLogger(slog.New(slog.NewTextHandler(b, nil)))
}

func (b *logBuffer) expect(t *testing.T, words string, times int) {
	t.Helper()
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if got := strings.Count(b.text.String(), words); got != times {
		t.Errorf("%q is logged %d times, want %d:\n%s", words, got, times, &b.text)
	}
}

// leader is a process on virtual time. The work of each of its terms runs until the test ends it.
type leader struct {
	*election.Election
	agent   *agent
	client  *raftlock.Client
	session *raftlock.Session // nil if the election uses the client's own
	log     logBuffer

	terms   chan term
	returns chan error // what the work returns
	ended   chan error // what Run returns
}

type term struct {
	ctx  context.Context
	lock *raftlock.Lock
}

func leading(t *testing.T, inSession bool, story func(*testing.T, *leader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{agent: newAgent(t), terms: make(chan term, 10), returns: make(chan error), ended: make(chan error, 2)}
		var err error
		l.client, err = raftlock.NewClient(raftlock.WithDialer(l.agent.dial), raftlock.WithClock(l.agent.Now), raftlock.WithGrace(grace), l.log.logger())
		if err == nil && inSession {
			l.session, err = l.client.Session(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		l.Election = election.New(l.client, l.session, "scheduler")
		defer func() {
			close(l.returns)
			_ = l.close(context.Background())
		}()
		story(t, l)
	})
}

// run starts Run, and returns its first term.
func (l *leader) run(t *testing.T) term {
	go func() {
		l.ended <- l.Run(t.Context(), "", func(ctx context.Context, lock *raftlock.Lock) error {
			l.terms <- term{ctx, lock}
			return <-l.returns
		})
	}()
	return <-l.terms
}

func (l *leader) close(ctx context.Context) error {
	if l.session != nil {
		return l.session.Close(ctx)
	}
	return l.client.Close()
}

// holds reports whether the cluster still has the grant of the first term.
func (l *leader) holds() bool {
	synctest.Wait()
	return !slices.Contains(l.agent.Events(), "release scheduler 1") && slices.Contains(l.agent.Events(), "grant scheduler 1")
}

// ending is a call that ends a term with a grace.
type ending struct {
	call      func(*leader, context.Context) error
	inSession bool
	cause     error // what the work is told
	// pastGrace is what the call returns after the grace, and handle what the work's handle then says.
	pastGrace, handle error
}

var (
	resign       = ending{(*leader).Resign, false, raftlock.ErrReleased, context.DeadlineExceeded, raftlock.ErrReleased}
	closeClient  = ending{(*leader).close, false, raftlock.ErrClosed, nil, raftlock.ErrLost}
	closeSession = ending{(*leader).close, true, raftlock.ErrSessionEnded, nil, raftlock.ErrLost}

	withContext = map[string]ending{"resign": resign, "session": closeSession}
	endings     = map[string]ending{"resign": resign, "session": closeSession, "client": closeClient}
)

func forEach(t *testing.T, endings map[string]ending, story func(*testing.T, *leader, ending)) {
	for name, e := range endings {
		t.Run(name, func(t *testing.T) { leading(t, e.inSession, func(t *testing.T, l *leader) { story(t, l, e) }) })
	}
}

// startTwice makes the call in two goroutines at once.
func (e ending) startTwice(t *testing.T, l *leader) <-chan error {
	done := make(chan error, 2)
	for range 2 {
		go func() { done <- e.call(l, t.Context()) }()
	}
	synctest.Wait()
	return done
}

func expectBothDone(t *testing.T, done <-chan error, want error) {
	t.Helper()
	if synctest.Wait(); len(done) != 2 {
		t.Fatalf("%d of 2 calls have returned", len(done))
	}
	for range 2 {
		if err := <-done; !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestLockOutlastsTheWork(t *testing.T) {
	forEach(t, endings, func(t *testing.T, l *leader, e ending) {
		first := l.run(t)
		done := e.startTwice(t, l)
		if cause := context.Cause(first.ctx); !errors.Is(cause, e.cause) {
			t.Errorf("the work is told %v", cause)
		}
		time.Sleep(grace - time.Millisecond)
		if !l.holds() || !first.lock.Valid() || len(done) > 0 {
			t.Fatalf("while the work runs: held %v, valid %v, %d calls have returned", l.holds(), first.lock.Valid(), len(done))
		}
		l.returns <- first.ctx.Err()
		expectBothDone(t, done, nil)
		if l.holds() {
			t.Error("held after the work has returned")
		}
		if e.cause == resign.cause {
			<-l.terms
		} else if err := <-l.ended; !errors.Is(err, e.cause) {
			t.Errorf("Run: %v", err)
		}
		l.log.expect(t, "WARN", 0)
	})
}

func TestGraceBoundsTheWait(t *testing.T) {
	forEach(t, endings, func(t *testing.T, l *leader, e ending) {
		first := l.run(t)
		done := e.startTwice(t, l)
		time.Sleep(grace)
		expectBothDone(t, done, e.pastGrace)
		if _, err := first.lock.Token(); !errors.Is(err, e.handle) || first.lock.Context().Err() == nil || l.Leads() {
			t.Errorf("after the grace, the handle says %v", err)
		}
		if l.session != nil {
			<-l.session.Done()
		}
		began := time.Now()
		if err := e.call(l, t.Context()); !errors.Is(err, e.pastGrace) || time.Since(began) > 0 {
			t.Errorf("a later call took %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Minute)
		if !l.holds() || l.agent.candidates() != 1 {
			t.Errorf("while the work runs: held %v, with %d candidates", l.holds(), l.agent.candidates())
		}
		if l.returns <- nil; l.holds() {
			t.Error("held after the work has returned")
		}
		if e.cause == resign.cause {
			<-l.terms
		} else if err := <-l.ended; !errors.Is(err, e.cause) {
			t.Errorf("Run: %v", err)
		}
		l.log.expect(t, "lost", 0)
		l.log.expect(t, "did not return within the grace", 1)
		l.log.expect(t, "has not returned", 1)
	})
}

func TestBlockedLoggerDoesNotLengthenTheGrace(t *testing.T) {
	forEach(t, endings, func(t *testing.T, l *leader, e ending) {
		l.log.open = make(chan struct{})
		defer close(l.log.open)
		first := l.run(t)
		done := e.startTwice(t, l)
		time.Sleep(grace)
		if synctest.Wait(); first.lock.Valid() {
			t.Fatal("the handle is valid after the grace")
		}
		time.Sleep(time.Second)
		expectBothDone(t, done, e.pastGrace)
	})
}

// A caller that cannot wait returns early. That does not shorten the grace.
func TestGraceOutlastsItsCaller(t *testing.T) {
	for name, takes := range map[string]time.Duration{"the work": 0, "timeout": time.Second} {
		t.Run(name, func(t *testing.T) {
			forEach(t, withContext, func(t *testing.T, l *leader, e ending) {
				first, began := l.run(t), time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), takes)
				defer cancel()
				want := context.DeadlineExceeded
				if takes == 0 {
					ctx, want = first.ctx, nil
				}
				if err := e.call(l, ctx); !errors.Is(err, want) || time.Since(began) != takes || first.ctx.Err() == nil {
					t.Errorf("%v after %v; the work is told %v", err, time.Since(began), first.ctx.Err())
				}
				if time.Sleep(grace - takes - time.Millisecond); !first.lock.Valid() {
					t.Error("the handle is invalid during the grace")
				}
				if time.Sleep(time.Millisecond); !l.holds() || first.lock.Valid() {
					t.Errorf("after the grace: held %v, valid %v", l.holds(), first.lock.Valid())
				}
				if l.returns <- nil; l.holds() {
					t.Error("held after the work has returned")
				}
			})
		})
	}
}

func TestCloseWaitsOnlyForWorkThatHasItsLock(t *testing.T) {
	for name, before := range map[string]func(*testing.T, *leader){
		"resigned": func(t *testing.T, l *leader) { _, _ = l.Campaign(t.Context(), ""), l.Resign(t.Context()) },
		"lost":     func(t *testing.T, l *leader) { first := l.run(t); l.agent.takeAway(); <-first.ctx.Done() },
	} {
		t.Run(name, func(t *testing.T) {
			forEach(t, endings, func(t *testing.T, l *leader, e ending) {
				before(t, l)
				began := time.Now()
				if err := e.call(l, t.Context()); err != nil || time.Since(began) > 0 || l.holds() {
					t.Errorf("%v after %v; held %v", err, time.Since(began), l.holds())
				}
			})
		})
	}
}

// Other work keeps the client open for the grace. An election must not win in that time.
func TestNoTermBeginsDuringClose(t *testing.T) {
	leading(t, false, func(t *testing.T, l *leader) {
		l.run(t)
		ended := make(chan error, 2)
		other := func() {
			ended <- election.New(l.client, nil, "scheduler").Run(t.Context(), "", func(context.Context, *raftlock.Lock) error { return errWork })
		}
		go other()
		synctest.Wait()
		go func() { _ = l.client.Close() }()
		synctest.Wait()
		go other()
		if synctest.Wait(); l.agent.candidates() != 2 {
			t.Errorf("%d candidates: a campaign began during Close", l.agent.candidates())
		}
		l.agent.With(func() { // the second candidate gets its grant, as if that were for another lock
			second := l.agent.Claims("scheduler")[1]
			l.agent.Grant(second)
			second.Update()
		})
		for _, err := range []error{<-ended, <-ended} {
			if !errors.Is(err, raftlock.ErrClosed) {
				t.Errorf("Run: %v", err)
			}
		}
	})
}

func TestMaximumTimeEndsTheTermOfWorkThatHangs(t *testing.T) {
	leading(t, false, func(t *testing.T, l *leader) {
		l.WithHoldAtMost(time.Minute)
		this := l.run(t)
		for range 2 { // the second term has the maximum time too
			if time.Sleep(time.Minute - time.Millisecond); this.ctx.Err() != nil {
				t.Fatalf("told early: %v", context.Cause(this.ctx))
			}
			time.Sleep(time.Millisecond)
			if synctest.Wait(); !errors.Is(context.Cause(this.ctx), raftlock.ErrLost) || l.agent.candidates() > 0 {
				t.Fatalf("told %v, with %d candidates", context.Cause(this.ctx), l.agent.candidates())
			}
			l.returns <- nil
			this = <-l.terms
		}
		l.log.expect(t, "maximum time", 2)
	})
}

func TestPanicInTheWorkEndsItsTerm(t *testing.T) {
	leading(t, false, func(t *testing.T, l *leader) {
		defer func() {
			began := time.Now()
			if got := recover(); got != errWork || l.holds() || l.client.Close() != nil || time.Since(began) > 0 {
				t.Errorf("recovered %v; held %v; Close took %v", got, l.holds(), time.Since(began))
			}
		}()
		_ = l.Run(t.Context(), "", func(context.Context, *raftlock.Lock) error { panic(errWork) })
	})
}

func TestResignEndsTheLeadingOneOfTwoRuns(t *testing.T) {
	leading(t, false, func(t *testing.T, l *leader) {
		first := l.run(t)
		next := make(chan term)
		go func() { next <- l.run(t) }()
		synctest.Wait()
		done := resign.startTwice(t, l)
		if first.ctx.Err() == nil || !l.holds() {
			t.Errorf("told %v, held %v", first.ctx.Err(), l.holds())
		}
		l.returns <- nil
		expectBothDone(t, done, nil)
		if second := <-next; second.ctx.Err() != nil || l.Term() != second.lock {
			t.Errorf("the second term: %v", context.Cause(second.ctx))
		}
	})
}

func TestRunLogsToItsClientWhateverTheSession(t *testing.T) {
	leading(t, false, func(t *testing.T, l *leader) {
		var err error
		if l.session, err = raftlock.NewSession(t.Context(), raftlock.WithDialer(l.agent.dial), raftlock.WithClock(l.agent.Now)); err != nil {
			t.Fatal(err)
		}
		l.Election = election.New(l.client, l.session, "scheduler")
		l.run(t).lock.StartUnlock()
		l.returns <- errWork
		l.log.expect(t, errWork.Error(), 1)
	})
}
