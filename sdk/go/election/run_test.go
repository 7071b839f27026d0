package election_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

// running runs a story on virtual time. The log may be read after synctest.Wait.
func running(t *testing.T, story func(t *testing.T, a *agent, c *raftlock.Client, log *strings.Builder)) {
	synctest.Test(t, func(t *testing.T) {
		a, log := newAgent(t), new(strings.Builder)
		c, err := raftlock.NewClient(raftlock.WithDialer(a.dial), raftlock.WithClock(a.Now), raftlock.WithTTL(ttl),
			raftlock.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		story(t, a, c, log)
	})
}

var errWork = errors.New("the plan is broken")

func TestRunCampaignsAgainAfterItsWork(t *testing.T) {
	for name, c := range map[string]struct {
		end   func(*agent)
		cause error
		holds int // candidates while the cancelled work still runs
	}{
		"taken away": {(*agent).takeAway, raftlock.ErrLost, 0},
		"expired":    {(*agent).EndSessions, raftlock.ErrExpired, 0},
		"revoked":    {(*agent).revoke, raftlock.ErrRevoked, 1},
	} {
		t.Run(name, func(t *testing.T) {
			running(t, func(t *testing.T, a *agent, client *raftlock.Client, log *strings.Builder) {
				var tokens []uint64
				err := election.New(client, nil, "scheduler").Run(t.Context(), "x", func(ctx context.Context, term *raftlock.Lock) error {
					token, _ := term.Token()
					if tokens = append(tokens, token); len(tokens) == 2 {
						return errWork
					}
					c.end(a)
					<-ctx.Done()
					time.Sleep(3 * time.Second)
					if !errors.Is(context.Cause(ctx), c.cause) || a.candidates() != c.holds {
						t.Errorf("cancelled by %v, with %d candidates", context.Cause(ctx), a.candidates())
					}
					return errors.New("the query was aborted")
				})
				synctest.Wait()
				if err != errWork || len(tokens) != 2 || tokens[1] <= tokens[0] || a.candidates() != 0 {
					t.Errorf("%v, with tokens %v and %d candidates", err, tokens, a.candidates())
				}
				if !strings.Contains(log.String(), "the query was aborted") {
					t.Errorf("the first error is not logged: %s", log)
				}
			})
		})
	}
}

func TestRunPausesBetweenCampaigns(t *testing.T) {
	running(t, func(t *testing.T, _ *agent, c *raftlock.Client, _ *strings.Builder) {
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		terms := 0
		err := election.New(c, nil, "scheduler").Run(ctx, "x", func(context.Context, *raftlock.Lock) error { terms++; return nil })
		if !errors.Is(err, context.DeadlineExceeded) || terms != 5 {
			t.Errorf("%d terms: %v", terms, err)
		}
	})
}

func TestRunLeadsUntilItsWorkHasStopped(t *testing.T) {
	for _, result := range []error{context.Canceled, errWork} {
		running(t, func(t *testing.T, a *agent, c *raftlock.Client, _ *strings.Builder) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			err := election.New(c, nil, "scheduler").Run(ctx, "x", func(ctx context.Context, term *raftlock.Lock) error {
				cancel()
				<-ctx.Done()
				time.Sleep(time.Minute)
				if !term.Valid() {
					t.Error("resigned before the work had returned")
				}
				return result
			})
			if err != result || a.candidates() != 0 {
				t.Errorf("%v, with %d candidates", err, a.candidates())
			}
		})
	}
}

func TestRunEndsIfWaitingCannotHelp(t *testing.T) {
	running(t, func(t *testing.T, a *agent, c *raftlock.Client, _ *strings.Builder) {
		expire := func(ctx context.Context, _ *raftlock.Lock) error { a.EndSessions(); <-ctx.Done(); return ctx.Err() }
		session, err := c.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := election.New(c, session, "scheduler").Run(t.Context(), "", expire); !errors.Is(err, raftlock.ErrSessionEnded) {
			t.Errorf("with a session that ends: %v", err)
		}
		if err := election.New(c, nil, "").Run(t.Context(), "", expire); !errors.Is(err, raftlock.ErrInvalid) {
			t.Errorf("without a name: %v", err)
		}
		e := election.New(c, nil, "scheduler")
		if err := e.Run(t.Context(), "", nil); !errors.Is(err, raftlock.ErrInvalid) {
			t.Errorf("without work: %v", err)
		}
		if err := e.Run(t.Context(), "", func(context.Context, *raftlock.Lock) error { return c.Close() }); !errors.Is(err, raftlock.ErrClosed) {
			t.Errorf("with a client that is closed: %v", err)
		}
	})
}
