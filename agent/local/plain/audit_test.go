package plain

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/fsm/command"
)

// Whatever ends a hold, the audit log has one event for the beginning and one for the end.
func TestAudit(t *testing.T) {
	type key struct{}
	propose := func(s *cluster, kind *command.Command, r *command.Result) {
		go func() {
			_, _ = s.c.Propose(context.WithValue(context.Background(), key{}, int32(2)), kind)
		}()
		s.applied(s.proposal(), r)
	}
	release := &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "x", Token: 5}}}
	renew := &command.Command{Kind: &command.Command_PlainRenew{
		PlainRenew: &command.PlainRenew{Owner: "o", Lock: "x", Token: 5, TtlNanos: uint64(9 * time.Second)},
	}}
	again := func(s *cluster, token uint64) {
		a := s.plainly("")
		s.applied(s.proposal(), &command.Result{
			TtlNanos: uint64(9 * time.Second), Renewed: token == 5,
			Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: token}},
		})
		<-a.done
	}
	for _, c := range []struct {
		name   string
		script func(*cluster) // owner o has lock x with token 5, for 9 s
		want   []string
	}{
		{"released by another process", func(s *cluster) {
			propose(s, release, &command.Result{})
			s.pass(time.Minute)
		}, []string{"released 5 by 2"}},
		{"released, and the answer is lost", func(s *cluster) {
			go func() { _, _ = s.c.Propose(context.WithValue(context.Background(), key{}, int32(2)), release) }()
			s.proposal()
			s.relink()
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_NOT_OWNER}) // somebody else has it by now
			s.pass(time.Minute)
		}, []string{"released 5 by 2"}},
		{"released for a process that has exited", func(s *cluster) {
			go func() { _, _ = s.c.Release(context.Background(), release.GetPlainRelease(), Releaser{Exited: true}) }()
			s.applied(s.proposal(), &command.Result{})
		}, []string{"released 5 by 1 EXITED"}},
		{"not renewed", func(s *cluster) { s.pass(9 * time.Second) }, []string{"lost 5 by 1 EXPIRED"}},
		{"renewed once", func(s *cluster) {
			s.pass(5 * time.Second)
			propose(s, renew, plainHeld)
			s.pass(5 * time.Second)
		}, nil},
		{"renewed by another acquire", func(s *cluster) {
			s.pass(5 * time.Second)
			again(s, 5)
			s.pass(5 * time.Second)
		}, nil},
		{"taken away by force", func(s *cluster) {
			propose(s, renew, &command.Result{Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: 5, Revoked: true}}})
			s.pass(9 * time.Second)
		}, []string{"lost 5 by 1 REVOKED"}},
		{"not renewed, and taken again at once", func(s *cluster) {
			s.pass(9 * time.Second)
			again(s, 6)
		}, []string{"lost 5 by 1 EXPIRED", "took 6 by 1"}},
		{"forgotten by the cluster, and taken again", func(s *cluster) { again(s, 6) }, []string{"lost 5 by 1 UNKNOWN", "took 6 by 1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				var got []string
				s.c.cfg.Audit = func(e audit.Event) {
					if e.Lock != "x" || e.Owner != "o" {
						t.Errorf("%+v", e)
					}
					got = append(got, strings.TrimSpace(fmt.Sprintf("%s %d by %d %s", e.What, e.Token, e.PID, e.Reason)))
				}
				s.c.cfg.Caller = func(ctx context.Context) audit.Caller {
					if pid, ok := ctx.Value(key{}).(int32); ok {
						return audit.Caller{PID: pid}
					}
					return audit.Caller{PID: 1}
				}
				a := s.plainly("")
				s.applied(s.proposal(), plainHeld)
				<-a.done
				c.script(s)
				synctest.Wait()
				s.c.Retry()
				s.c.Retry()
				if want := append([]string{"took 5 by 1"}, c.want...); !slices.Equal(got, want) {
					t.Errorf("%q, want %q", got, want)
				}
			})
		})
	}
}
