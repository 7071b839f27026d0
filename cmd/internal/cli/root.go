package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/sleep"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const rootLong = `This CLI talks to the RaftLock agent on this host. For shell completion, see
raftlock completion --help.`

// global holds the flags that several commands share.
type global struct {
	socket  string
	json    bool
	timeout time.Duration

	socketFlag *pflag.Flag
}

// newRoot returns the root command with all subcommands.
func newRoot() *cobra.Command {
	g := &global{}
	root := &cobra.Command{
		Use:     "raftlock",
		Version: versionText(),
		Short:   "Distributed locks, freed the instant their holder dies",
		Long:    rootLong,
		Example: `  raftlock run nightly-report -- ./report.sh
  token=$(raftlock acquire deploy --wait 1m) || exit
  raftlock ls --contested
  raftlock status`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	g.socket = raftlock.Socket()
	root.PersistentFlags().Var((*socketPath)(&g.socket), "socket", "the agent's socket; also RAFTLOCK_SOCKET")
	g.socketFlag = root.PersistentFlags().Lookup("socket")
	root.SetHelpTemplate(helpTemplate())
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetHelpCommand(newHelp())
	root.AddCommand(
		newAcquire(g), newRenew(g), newRelease(g), newGet(g), newLs(g), newWatch(g), newHistory(g), newAsk(g), newStatus(g),
		newMembers(g), newTrace(), newBench(g), newAdmin(g), newSnapshot(), newTenant(), newFence(), newVersion(g),
	)
	root.AddCommand(linuxOnly(g)...)
	groupCommands(root)
	readNumbersAsTheAgent(root)
	completeFlags(root)
	return root
}

// socketPath is a flag for the path of a Unix socket. It also accepts an address, such as
// unix:///run/raftlock.sock.
type socketPath string

func (s *socketPath) Set(address string) error {
	*s = socketPath(raftlock.SocketPath(address))
	return nil
}

func (s *socketPath) String() string { return string(*s) }

func (s *socketPath) Type() string { return "string" }

// newHelp returns a help command like cobra's, except that it fails if there is no such
// command.
func newHelp() *cobra.Command {
	return &cobra.Command{
		Use:               "help [COMMAND]",
		Short:             "Show the help of a command",
		Example:           "  raftlock help run",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil || about == nil || len(rest) > 0 {
				return exit(exitcode.Usage, fmt.Errorf("there is no command %q%s", strings.Join(args, " "), didYouMean(suggestions(cmd.Root(), args[0]))))
			}
			about.InitDefaultHelpFlag()
			about.InitDefaultVersionFlag()
			return about.Help()
		},
	}
}

// suggestions returns the commands below cmd that the user may have meant.
func suggestions(cmd *cobra.Command, typed string) []string {
	cmd.SuggestionsMinimumDistance = 2 // cobra's default, which only its own check sets
	return cmd.SuggestionsFor(typed)
}

// addRequestFlags adds the flags --json and --timeout to a command.
func (g *global) addRequestFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&g.json, "json", false, "print JSON")
	durationVar(cmd.Flags(), &g.timeout, "timeout", "", 5*time.Second, "request timeout")
	return cmd
}

// checkTimeout refuses a --timeout of zero or less.
func checkTimeout(timeout time.Duration) error {
	if timeout > 0 {
		return nil
	}
	return exit(exitcode.Usage, fmt.Errorf("--timeout must be positive, got %v", timeout))
}

// read calls f with a client, within --timeout. Read-only commands use it. If no agent is running,
// they fail after readConnectTimeout, unless --timeout was set explicitly.
func (g *global) read(cmd *cobra.Command, f func(context.Context, *raftlock.Client) error) error {
	return g.callWithin(cmd, g.readersPatience(cmd), g.timeout, f)
}

// readersPatience returns how long a read-only command tries to connect.
func (g *global) readersPatience(cmd *cobra.Command) time.Duration {
	if cmd.Flags().Changed("timeout") {
		return g.timeout
	}
	return readConnectTimeout
}

// call is like read, but for commands that change something. They try to connect for the whole
// --timeout, because the agent may be restarting. Once connected, f has --timeout plus extra.
func (g *global) call(cmd *cobra.Command, extra time.Duration, f func(context.Context, *raftlock.Client) error) error {
	return g.callWithin(cmd, g.timeout, g.timeout+extra, f)
}

func (g *global) callWithin(cmd *cobra.Command, connectTimeout, requestTimeout time.Duration, f func(context.Context, *raftlock.Client) error) error {
	return g.withClient(cmd, connectTimeout, func(c *raftlock.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		return f(ctx, c)
	})
}

// withClient calls f with a client once an agent listens, and adds an exit status and advice to
// f's error. f has to limit its requests.
func (g *global) withClient(cmd *cobra.Command, connectTimeout time.Duration, f func(*raftlock.Client) error) error {
	if err := checkTimeout(g.timeout); err != nil {
		return err
	}
	if err := g.reach(cmd.Context(), connectTimeout); err != nil {
		return err
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(g.socket))
	if err != nil {
		return g.explain(err)
	}
	defer client.Close()
	return g.explain(f(client))
}

// checkAgent dials the socket once, and returns any dial error as obstacle. A permission error also
// sets denied, which means: do not retry.
func (g *global) checkAgent(ctx context.Context) (obstacle, denied error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", g.socket)
	switch {
	case err == nil:
		return nil, conn.Close()
	case errors.Is(err, fs.ErrPermission):
		return err, exit(exitcode.Denied, fmt.Errorf("%w; %s", err, console.SocketDeniedHint))
	}
	return err, nil
}

const (
	// dialInterval is the retry interval while no agent listens on the socket.
	dialInterval = 50 * time.Millisecond
	// readConnectTimeout is how long read-only commands try to connect.
	readConnectTimeout = time.Second
)

// findsSocket reports whether the default socket has yet to be found, because no agent has created one.
func (g *global) findsSocket() bool {
	_, err := os.Stat(g.socket)
	return err != nil && !g.socketFlag.Changed
}

// reach waits until an agent listens on the socket. It has its own timeout, so that a missing agent is
// reported without waiting for the whole request.
func (g *global) reach(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var obstacle error
	for {
		if g.findsSocket() {
			g.socket = raftlock.Socket()
		}
		met, denied := g.checkAgent(ctx)
		if met == nil || denied != nil {
			return denied
		}
		// A timeout does not say why the dial failed, so keep an earlier error.
		if n, ok := errors.AsType[net.Error](met); obstacle == nil || !ok || !n.Timeout() {
			obstacle = met
		}
		if !sleep.For(ctx, dialInterval) {
			if by, ok := errors.AsType[interruptedBy](context.Cause(ctx)); ok {
				return g.explain(fmt.Errorf("%w while waiting for the agent: %w", by, obstacle))
			}
			return g.explain(fmt.Errorf("no agent for %v: %w", timeout, obstacle))
		}
	}
}

// printJSON writes v as indented JSON.
func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}
