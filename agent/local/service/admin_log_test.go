package service

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// TestAdministratorsChangesAreLogged in tests/processes checks the lines themselves.
func TestEveryAdminRequestIsLoggedOrARead(t *testing.T) {
	logged := strings.Fields(`ForceRelease ForceReleaseHolds ForgetFounder SetVoters RemoveServer Drain TransferLeader
		FinishUpgrade RestoreSnapshot Recover Follow Disown Init`)
	reads := strings.Fields(`FindHolds May SaveSnapshot ListTenantSidecars`)
	services := api.File_api_raftlock_v1_admin_proto.Services()
	for s := range services.Len() {
		methods := services.Get(s).Methods()
		for i := range methods.Len() {
			if name := string(methods.Get(i).Name()); !slices.Contains(logged, name) && !slices.Contains(reads, name) {
				t.Errorf("%s: if it changes something, call LogChange with its arguments; then list it here", name)
			}
		}
	}
}

// deaf is a link to a leader that answers reads, but no proposal.
type deaf struct{ *scripted }

func (d deaf) Send(f *link.Up) {
	if f.GetQuery() != nil {
		d.scripted.Send(f)
	}
}

func TestAChangeIsLoggedUnlessItWasRefused(t *testing.T) {
	const caller = " user=uid:0 pid=42 command=raftlock\n"
	holds := &api.ForceReleaseHoldsRequest{Holds: []*api.MatchingHold{{Lock: "x", Token: 5}}, Filters: &api.FindHoldsRequest{Pattern: "x*"}}
	for want, change := range map[string]func(context.Context, *Admin){
		`msg="number of voters set" voters=3`: func(ctx context.Context, d *Admin) {
			_, _ = d.SetVoters(ctx, &api.SetVotersRequest{Voters: 3})
		},
		`msg="lock force-released" lock=x token=5 now=true by=administrator why=hangs`: func(ctx context.Context, d *Admin) {
			_, _ = d.ForceRelease(ctx, &api.ForceReleaseRequest{Lock: "x", Token: 5, Now: true, Why: "hangs"})
		},
		`msg="locks force-released" holds=1 first=x last=x now=false by=administrator pattern=x*`: func(ctx context.Context, d *Admin) {
			_, _ = d.ForceReleaseHolds(ctx, holds)
		},
	} {
		for outcome, ending := range map[string]string{"applied": want + caller, "unanswered": want + " applied=unknown" + caller, "refused": ""} {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				var log strings.Builder
				d.s.log = slog.New(slog.NewTextHandler(&log, nil))
				d.s.cfg.Caller = func(context.Context) audit.Caller { return audit.Caller{User: "uid:0", PID: 42, Command: "raftlock"} }
				a.members, a.lock = members(2), mixedLock(command.Mode_MODE_PERMIT)
				switch outcome {
				case "unanswered":
					a.client.LinkDown()
					a.client.LinkUp(&uplink.Link{Sender: deaf{a}})
				case "refused":
					a.answer = &command.Result{Code: command.Code_CODE_INVALID}
				}
				change(t.Context(), d)
				got := log.String()
				if i := strings.Index(got, "msg="); i >= 0 {
					got = got[i:]
				}
				if got != ending {
					t.Errorf("%s: the log has %q, want %q", outcome, got, ending)
				}
			})
		}
	}
}
