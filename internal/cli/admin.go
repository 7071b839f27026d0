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
	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const defaultAdminSocket = "/run/raftlock-admin.sock"

// sessionBytes is the length of a session's id.
const sessionBytes = 16

// admin is the client of the administrator's socket.
type admin struct {
	socket  string
	json    bool
	timeout time.Duration
}

func newAdmin(g *global) *cobra.Command {
	a := &admin{}
	cmd := &cobra.Command{
		Use:   "admin",
		Short: "Take a lock away, stop or remove a host, change the cluster",
		Long: `These commands use the agent's socket for administrators, which normally only root
can open.`,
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
			return exit(runner.ExitUsage, fmt.Errorf("unknown command %q for %q%s", args[0], cmd.CommandPath(), didYouMean(meant)))
		},
		SuggestFor: []string{"force-release", "forget-founder", "break", "steal", "drain", "voters", "remove", "finish-upgrade", "recover", "follow", "disown", "may"},
		RunE:       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	a.addFlags(cmd.PersistentFlags())
	cmd.AddCommand(newForceRelease(g, a), newMay(g, a), newDrain(a), newVoters(a), newRemove(a), newFinishUpgrade(a), newForgetFounder(a),
		newRecover(a), newFollow(a), newDisown(a))
	return cmd
}

func (a *admin) addFlags(f *pflag.FlagSet) {
	a.socket = raftlock.SocketPath(cmp.Or(os.Getenv("RAFTLOCK_ADMIN_SOCKET"), defaultAdminSocket))
	f.Var((*socketPath)(&a.socket), "admin-socket", "the agent's socket for administrators; also RAFTLOCK_ADMIN_SOCKET")
	f.BoolVar(&a.json, "json", false, "print JSON")
	durationVar(f, &a.timeout, "timeout", "", 10*time.Second, "how long to wait for the agent and a leader")
}

func newForceRelease(g *global, a *admin) *cobra.Command {
	req := &raftlockv1.ForceReleaseRequest{}
	var yes bool
	var session string
	cmd := &cobra.Command{
		Use:   "force-release NAME",
		Short: "Take a lock away from its holder",
		Long: `The holder is notified and can no longer renew. The next waiter gets the lock when
the holder releases it or its lease ends.

If several hold the lock, all of them lose it. The command says how many they are, and
asks first, unless --yes is given. To take it from one of them, name its --token if the
lock has permits, or its --session if it is shared. raftlock get shows both.

With --now the next waiter gets it at once, while the first holder may still work:
until that one's lease ends, only a store that refuses old tokens is safe.

Users who cannot open the socket for administrators can run this command too, if the
agent's policy allows it. The command then uses the socket for applications.

Exit status 76: nobody holds the lock, or not with the given token, and nothing was
done. With --token, running the command again is safe.`,
		Example: `  raftlock admin force-release nightly-report
  raftlock admin force-release nightly-report --token 4711 --why "it hangs"
  raftlock admin force-release nightly-report --now --yes`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames, // asks on the socket for applications
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Lock = args[0]
			if cmd.Flags().Changed("token") && req.Token == 0 {
				return exit(runner.ExitUsage, errors.New("--token: no grant has the token 0; raftlock get shows the token"))
			}
			if req.Now && !yes && !confirmed(cmd, fmt.Sprintf("Two may work under %q at the same time. Type yes to go on: ", req.Lock)) {
				return exit(runner.ExitUsage, errors.New("nothing was done; --now needs --yes, or the answer yes, typed at a terminal"))
			}
			var err error
			if req.Holder, err = hex.DecodeString(session); err != nil || len(req.Holder) != sessionBytes && session != "" {
				return exit(runner.ExitUsage, fmt.Errorf("--session %q is no session id; raftlock get shows it", session))
			}
			req.One = !yes
			return a.forceRelease(cmd, g.socket, req)
		},
	}
	cmd.Flags().Uint64Var(&req.Token, "token", 0, "only if the lock is held with this token (default: any token)")
	cmd.Flags().BoolVar(&req.Now, "now", false, "give it to the next waiter at once (dangerous, see above)")
	cmd.Flags().StringVar(&session, "session", "", "only from the holder with this session id (default: from all holders)")
	cmd.Flags().StringVar(&req.Why, "why", "", "the reason, for the holder and the audit log")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

// confirmed asks the person at the terminal. If there is no terminal, the answer is no.
func confirmed(cmd *cobra.Command, question string) bool {
	if in, ok := cmd.InOrStdin().(*os.File); ok && !runner.IsTerminal(in) {
		return false
	}
	_, _ = fmt.Fprint(cmd.ErrOrStderr(), question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	return strings.TrimSpace(answer) == "yes"
}

// forceRelease takes a lock away. applications is the agent's socket for applications, which
// is for users who are no administrators.
func (a *admin) forceRelease(cmd *cobra.Command, applications string, req *raftlockv1.ForceReleaseRequest) error {
	var resp *raftlockv1.ForceReleaseResponse
	by, force := a, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		resp, err = raftlockv1.NewAdminClient(conn).ForceRelease(ctx, req)
		return err
	}
	if conn, err := net.Dial("unix", a.socket); err == nil {
		_ = conn.Close()
	} else if errors.Is(err, fs.ErrPermission) {
		by = &admin{socket: applications, timeout: a.timeout}
		force = func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			resp, err = raftlockv1.NewRaftLockClient(conn).ForceRelease(ctx, req)
			return err
		}
	}
	err := by.callOn(cmd, force)
	if n := resp.GetHolders(); err == nil && n > 1 {
		if !confirmed(cmd, fmt.Sprintf("%d hold %q, and all of them lose it. Type yes to go on: ", n, req.Lock)) {
			return exit(runner.ExitUsage, fmt.Errorf("nothing was done: %d hold %q; name one with --session or --token, or give --yes to take it from all", n, req.Lock))
		}
		req.One = false
		err = by.callOn(cmd, force)
	}
	switch {
	case err != nil:
		return err
	case a.json:
		err = printJSON(cmd.OutOrStdout(), map[string]any{"held": resp.GetHeld(), "token": resp.GetToken()})
		if err == nil && !resp.GetHeld() {
			err = exit(runner.ExitLost, nil)
		}
	case !resp.GetHeld():
		err = exit(runner.ExitLost, fmt.Errorf("%q is not held, or not under that token; nothing was done; raftlock get shows the holder", req.GetLock()))
	case resp.GetUnused():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: free now; nobody was using it\n", plain(req.GetLock()))
	case req.GetNow():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: taken from the holder of token %d\n", plain(req.GetLock()), resp.GetToken())
	default:
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: the holder of token %d was told; the lock is free when it stops, or when its lease ends\n",
			plain(req.GetLock()), resp.GetToken())
	}
	return err
}

func newForgetFounder(a *admin) *cobra.Command {
	return &cobra.Command{
		Use:   "forget-founder CLUSTER_ID",
		Short: "Give up a first start whose founder will not return",
		Long: `Use it if a new cluster cannot start because the agent that was to found it is gone
for good. raftlock status shows the CLUSTER_ID, which guards against a mistake.

Danger: if that agent did found the cluster and returns, there are two clusters.
Running the command again is safe.`,
		Example:           "  raftlock admin forget-founder 6f1c0ffee0ddf00d6f1c0ffee0ddf00d",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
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

// call connects to the socket for one call. If nobody listens there, it fails at once
// instead of waiting, because an administrator wants to know that.
func (a *admin) call(cmd *cobra.Command, f func(context.Context, raftlockv1.AdminClient) error) error {
	return a.callOn(cmd, func(ctx context.Context, conn *grpc.ClientConn) error { return f(ctx, raftlockv1.NewAdminClient(conn)) })
}

// callOn is call for any service of the socket.
func (a *admin) callOn(cmd *cobra.Command, f func(context.Context, *grpc.ClientConn) error) error {
	if err := checkTimeout(a.timeout); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.timeout)
	defer cancel()
	return a.dial(func(conn *grpc.ClientConn) error { return f(ctx, conn) })
}

// connected calls f with a client of the socket, and explains its error.
func (a *admin) connected(f func(raftlockv1.AdminClient) error) error {
	return a.dial(func(conn *grpc.ClientConn) error { return f(raftlockv1.NewAdminClient(conn)) })
}

// dial calls f with a connection to the socket, and explains its error.
func (a *admin) dial(f func(*grpc.ClientConn) error) error {
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", a.socket)
	}
	conn, err := grpc.NewClient("passthrough:///localhost", grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableServiceConfig())
	if err != nil {
		return a.explain(err)
	}
	defer conn.Close()
	return a.explain(f(conn))
}

func (a *admin) explain(err error) error {
	if _, done := errors.AsType[*exitError](err); err == nil || done {
		return err
	}
	code, next := runner.ExitNotAcquired, "look at raftlock status, then try again"
	told := raftlock.FromStatus(err)
	switch {
	case errors.Is(told, raftlock.ErrInvalid):
		code, next = runner.ExitUsage, "change it; repeating is useless"
	case errors.Is(told, raftlock.ErrDenied):
		code, next = runner.ExitDenied, "become the superuser (sudo)"
	case errors.Is(told, raftlock.ErrNotFound):
		code, next = runner.ExitUsage, "look for it with raftlock status and raftlock ls"
	case errors.Is(told, raftlock.ErrUnnamed):
		told = err
		switch status.Code(err) {
		case codes.FailedPrecondition:
			return &exitError{code: code, err: err} // the text says what to do first
		case codes.Unavailable:
			code, next = runner.ExitNoAgent, runner.NoAdminHint(a.socket)+socketHint(a.socket, err.Error())
		}
	}
	return &exitError{code: code, err: withAdvice(told, next)}
}
