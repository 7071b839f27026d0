package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const defaultAdminSocket = "/run/raftlock-admin.sock"

// sessionBytes is the length of a session's id.
const sessionBytes = 16

// admin is a client of the agent's admin socket.
type admin struct {
	socket  string
	json    bool
	timeout time.Duration
}

func newAdmin(g *global) *cobra.Command {
	a := &admin{}
	cmd := &cobra.Command{
		Use:   "admin",
		Short: "Revoke locks, drain or remove hosts, and manage the cluster",
		Long: `These commands use the agent's admin socket, which normally only root can open.
Choose the agent with --admin-socket, not --socket.`,
		Example: `  raftlock admin force-release nightly-report
  raftlock admin drain && systemctl reboot`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			var meant []string
			for _, name := range suggestions(cmd, args[0]) {
				meant = append(meant, "admin "+name)
			}
			return exit(exitcode.Usage, fmt.Errorf("unknown command %q for %q%s", args[0], cmd.CommandPath(), didYouMean(meant)))
		},
		SuggestFor: []string{"force-release", "init", "forget-founder", "break", "steal", "drain", "voters", "remove", "transfer-leader", "finish-upgrade", "recover", "follow", "disown", "may"},
		RunE:       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	a.addFlags(cmd.PersistentFlags())
	cmd.AddCommand(newForceRelease(g, a), newMay(g, a), newDrain(a), newVoters(a), newRemove(a), newTransferLeader(a), newFinishUpgrade(a),
		newInit(a), newForgetFounder(a), newRecover(a), newFollow(a), newDisown(a))
	return cmd
}

func (a *admin) addFlags(f *pflag.FlagSet) {
	a.addSocketFlag(f)
	f.BoolVar(&a.json, "json", false, "print JSON")
	durationVar(f, &a.timeout, "timeout", "", 10*time.Second, "request timeout")
}

func (a *admin) addSocketFlag(f *pflag.FlagSet) {
	a.socket = raftlock.SocketPath(cmp.Or(os.Getenv("RAFTLOCK_ADMIN_SOCKET"), defaultAdminSocket))
	f.Var((*socketPath)(&a.socket), "admin-socket", "admin socket; also RAFTLOCK_ADMIN_SOCKET")
}

func newForceRelease(g *global, a *admin) *cobra.Command {
	req := &raftlockv1.ForceReleaseRequest{}
	var yes bool
	var session string
	matching := &matchingHolds{admin: a}
	cmd := &cobra.Command{
		Use:   "force-release {NAME | --pattern GLOB | --owner OWNER | --user USER | --tenant TENANT}",
		Short: "Take locks away from their holders",
		Long: `The holder can no longer renew, and is notified if it has a session. The next waiter gets
the lock when the holder releases it or its lease ends. With --now it gets the lock at once,
while the holder may still be working: only fencing tokens protect the resource then.

If there are several holders, the command asks before it revokes all. Select one with
--token (permits) or --session (shared); raftlock get shows both.

Without NAME, it revokes the holds that match all filters. It shows them and asks first, and
spares locks that are granted meanwhile. --timeout applies to each page of 1000 locks.

Users without access to the admin socket need NAME, and permission from the agent's policy.

Exit status 76: the lock is not held, or not with this token; or nothing matches. Safe to
repeat with --token.`,
		Example: `  raftlock admin force-release nightly-report
  raftlock admin force-release nightly-report --token 4711 --why "it hangs"
  raftlock admin force-release nightly-report --now --yes
  raftlock admin force-release --user uid:1000@web-1 --plain --dry-run
  raftlock admin force-release --pattern 'order/*' --owner job-7 --now`,
		Args:              matching.args,
		ValidArgsFunction: g.lockNames, // uses the application socket
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return matching.release(cmd, req, yes)
			}
			req.Lock = args[0]
			if cmd.Flags().Changed("token") && req.Token == 0 {
				return exit(exitcode.Usage, errors.New("--token must be at least 1, got 0; raftlock get shows the token"))
			}
			if req.Now && !yes && !confirmed(cmd, fmt.Sprintf("Two processes may use %q at the same time. Type yes to continue: ", req.Lock)) {
				return exit(exitcode.Usage, errors.New("nothing was done; --now needs confirmation: pass --yes, or type yes at a terminal"))
			}
			var err error
			if req.Holder, err = hex.DecodeString(session); err != nil || len(req.Holder) != sessionBytes && session != "" {
				return exit(exitcode.Usage, fmt.Errorf("--session must be 32 hexadecimal digits, got %q; raftlock get shows the session ID", session))
			}
			req.One = !yes || isEmpty(cmd, "session")
			return a.forceRelease(cmd, g.socket, req)
		},
	}
	cmd.Flags().Uint64Var(&req.Token, "token", 0, "only if held with this token")
	cmd.Flags().BoolVar(&req.Now, "now", false, "do not wait for the holder (dangerous)")
	cmd.Flags().StringVar(&session, "session", "", "only from the holder with this session ID")
	cmd.Flags().StringVar(&req.Why, "why", "", "reason, for the holder and the audit log")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip confirmation")
	matching.addFlags(cmd.Flags())
	return cmd
}

// confirmed prompts for "yes" on the terminal. Without a terminal it returns false.
func confirmed(cmd *cobra.Command, question string) bool {
	if in, ok := cmd.InOrStdin().(*os.File); ok && !console.IsTerminal(in) {
		return false
	}
	_, _ = fmt.Fprint(cmd.ErrOrStderr(), question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	return strings.TrimSpace(answer) == "yes"
}

// forceRelease revokes a lock. If this user cannot open the admin socket, it uses appSocket.
func (a *admin) forceRelease(cmd *cobra.Command, appSocket string, req *raftlockv1.ForceReleaseRequest) error {
	var resp *raftlockv1.ForceReleaseResponse
	by, force := a, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		resp, err = raftlockv1.NewAdminClient(conn).ForceRelease(ctx, req)
		return err
	}
	if errors.Is(a.dialError(), fs.ErrPermission) {
		by = &admin{socket: appSocket, timeout: a.timeout}
		force = func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			resp, err = raftlockv1.NewRaftLockClient(conn).ForceRelease(ctx, req)
			return err
		}
	}
	err := by.callOn(cmd, force)
	if n := resp.GetHolders(); err == nil && n > 1 {
		// With one holder, an empty --session is allowed: raftlock get --json shows it for a plain lock.
		if isEmpty(cmd, "session") {
			return exit(exitcode.Usage, fmt.Errorf("nothing was done: --session is empty, and %d holders have %q; pass a session ID from raftlock get, or leave --session out to take the lock from all", n, req.Lock))
		}
		if !confirmed(cmd, fmt.Sprintf("%d holders have %q, and all of them will lose it. Type yes to continue: ", n, req.Lock)) {
			return exit(exitcode.Usage, fmt.Errorf("nothing was done: %d holders have %q; select one with --session or --token, or pass --yes to take it from all", n, req.Lock))
		}
		req.One = false
		err = by.callOn(cmd, force)
	}
	left := time.Duration(resp.GetLeaseLeftNanos()).Round(time.Second)
	switch {
	case err != nil:
		return err
	case a.json:
		answer := map[string]any{"held": resp.GetHeld(), "token": resp.GetToken()}
		if left > 0 {
			answer["lease_left"] = fmt.Sprintf("%.0fs", left.Seconds())
		}
		err = printJSON(cmd.OutOrStdout(), answer)
		if err == nil && !resp.GetHeld() {
			err = exit(exitcode.Lost, nil)
		}
	case !resp.GetHeld():
		err = exit(exitcode.Lost, fmt.Errorf("%q is not held, or is held with another token; nothing was done; raftlock get shows the holder", req.GetLock()))
	case resp.GetUnused():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: free now; nobody was using it\n", quoteName(req.GetLock()))
	case req.GetNow():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: taken from the holder of token %d\n", quoteName(req.GetLock()), resp.GetToken())
	case resp.GetPlain():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: token %d is revoked, but a holder without a session cannot be notified; "+
			"it cannot renew, and the lock is free when its lease ends, or at once with --now\n", quoteName(req.GetLock()), resp.GetToken())
	default:
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: token %d is revoked; the lock is free when its holder hears of that and stops, or when its lease ends\n",
			quoteName(req.GetLock()), resp.GetToken())
	}
	if err == nil && !a.json && left >= longLease {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "that can take about %v; with --now the lock is free at once, although the holder may still be working\n", left)
	}
	return err
}

// force-release mentions the rest of a lease if it is at least longLease.
const longLease = 30 * time.Second

func newForgetFounder(a *admin) *cobra.Command {
	return &cobra.Command{
		Use:   "forget-founder CLUSTER_ID",
		Short: "Abandon a bootstrap whose founder is lost",
		Long: `Use it if a new cluster cannot start because its founding agent is permanently lost.
raftlock status shows CLUSTER_ID. Safe to repeat.

Danger: if that agent did found the cluster and returns, there are two clusters.`,
		Example:           "  raftlock admin forget-founder 6f1c0ffee0ddf00d6f1c0ffee0ddf00d",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		PreRunE:           a.refuseOtherSocket,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.call(cmd, func(ctx context.Context, c raftlockv1.AdminClient) error {
				_, err := c.ForgetFounder(ctx, &raftlockv1.ForgetFounderRequest{ClusterId: args[0]})
				return err
			})
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(cmd.OutOrStdout(), map[string]string{"forgotten": args[0]})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "forgotten: %s\n", plain(args[0]))
			return err
		},
	}
}

// call makes one call on the admin socket. If no agent listens, it fails at once instead of
// retrying, so that the administrator learns of the problem.
func (a *admin) call(cmd *cobra.Command, f func(context.Context, raftlockv1.AdminClient) error) error {
	return a.callOn(cmd, func(ctx context.Context, conn *grpc.ClientConn) error { return f(ctx, raftlockv1.NewAdminClient(conn)) })
}

// callOn is like call, but passes the connection, so f can use any gRPC service.
func (a *admin) callOn(cmd *cobra.Command, f func(context.Context, *grpc.ClientConn) error) error {
	if err := checkTimeout(a.timeout); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.timeout)
	defer cancel()
	return a.dial(func(conn *grpc.ClientConn) error { return f(ctx, conn) })
}

// connected calls f with an admin client, and adds an exit status and advice to f's error.
func (a *admin) connected(f func(raftlockv1.AdminClient) error) error {
	return a.dial(func(conn *grpc.ClientConn) error { return f(raftlockv1.NewAdminClient(conn)) })
}

// dial calls f with a connection to the socket, and adds an exit status and advice to f's error.
func (a *admin) dial(f func(*grpc.ClientConn) error) error {
	conn, err := connectTo(a.socket)
	if err != nil {
		return a.explain(err)
	}
	defer conn.Close()
	return a.explain(f(conn))
}

// connectTo returns a gRPC connection to a Unix socket, for calls that the SDK does not have.
func connectTo(socket string) (*grpc.ClientConn, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return grpc.NewClient("passthrough:///localhost", grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableServiceConfig())
}

// dialError returns why the socket cannot be opened, or nil.
func (a *admin) dialError() error {
	conn, err := net.Dial("unix", a.socket)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func (a *admin) explain(err error) error {
	if _, done := errors.AsType[*exitError](err); err == nil || done {
		return err
	}
	code, next := exitcode.NotAcquired, "check raftlock status, then try again"
	told := raftlock.FromStatus(err)
	switch {
	case errors.Is(told, raftlock.ErrInvalid):
		code = exitcode.Usage
	case errors.Is(told, raftlock.ErrDenied):
		code = exitcode.Denied
	case errors.Is(told, raftlock.ErrNotFound):
		code = exitcode.Usage
	case errors.Is(told, raftlock.ErrUnnamed):
		told = err
		switch status.Code(err) {
		case codes.FailedPrecondition:
			return &exitError{code: code, err: err} // the agent's message already includes advice
		case codes.Unimplemented:
			next = "this host's agent is older than this command: upgrade the agent, or restart it if it was upgraded"
			if errortext.IsOtherSocket(err) {
				next = a.socket + " is not the admin socket: pass the agent's --admin-socket"
			}
		case codes.Unavailable:
			dial := a.dialError() // gRPC keeps only the text of a dial error
			switch {
			case dial == nil:
				next = "the connection to the agent broke: see its log"
			case errors.Is(dial, fs.ErrPermission):
				return &exitError{code: exitcode.Denied, err: fmt.Errorf("%w; run it as root (sudo)", dial)}
			case console.IsDeadSocket(a.socket, dial):
				next = errortext.DeadSocket
			default:
				next = console.NoAdminHint(a.socket)
			}
			told = cmp.Or(dial, err)
			code, next = exitcode.NoAgent, next+socketHint(a.socket, told)
		}
	}
	return &exitError{code: code, err: withAdvice(told, next)}
}
