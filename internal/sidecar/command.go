//go:build linux

package sidecar

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon"
	"github.com/raftlock/raftlock/internal/version"
	"github.com/raftlock/raftlock/telemetry"
)

const (
	formatText = "text"
	formatJSON = "json"
)

// flags holds the settings from the command line, the environment variables and the file.
type flags struct {
	opt       daemon.Options
	devDir    string
	logLevel  string
	logFormat string
	auditLog  string
	config    string
	origins   origins
	// warnings are warnings about settings that do not do what they seem to do.
	warnings []string
}

func newFlags() *flags { return &flags{opt: daemon.DefaultOptions(), origins: origins{}} }

// newCommand returns the command with the environment of this process.
func newCommand() *cobra.Command {
	env := map[string]string{}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	return newCommandWith(env, defaultFile)
}

// newCommandWith returns the command for these environment variables. standard is the
// path of the standard settings file.
func newCommandWith(env map[string]string, standard string) *cobra.Command {
	f := newFlags()
	prepare := func(cmd *cobra.Command) (string, error) {
		path, remarks, err := load(cmd.Flags(), env, f.origins, standard)
		f.warnings = remarks
		if err != nil {
			return "", err
		}
		return path, errors.Join(f.applyDev(cmd.Flags()), f.resolvePaths(cmd.Flags(), path), f.useCredential(cmd.Flags(), env))
	}
	cmd := &cobra.Command{
		Use:   "raftlock-sidecar",
		Short: "The RaftLock agent of one host",
		Long: `raftlock-sidecar is the RaftLock agent of one host. It has no other command to
start it. Applications on this host ask it for locks over a Unix socket. Five of
the agents keep the locks, in a Raft log. The others forward requests to them.

A setting can be given in three places. A flag overrides an environment variable,
which overrides the file:

  --data-dir /srv/raftlock             a flag
  RAFTLOCK_DATA_DIR=/srv/raftlock      an environment variable
  data-dir: /srv/raftlock              a line of the YAML file (see --config)

Times need a unit: 500ms, 5s, 1m30s. Lists are separated by commas; in the file
they may also be YAML lists. Exceptions: --config, --dev and --dev-dir cannot be
set in the file; and socket paths in the file override RAFTLOCK_SOCKET and
RAFTLOCK_ADMIN_SOCKET, because shells often export those for clients.
"raftlock-sidecar config show" prints all settings and where each comes from.

The agent stops cleanly on SIGINT or SIGTERM; a second signal kills it. Programs
keep their locks while the agent restarts.

Exit status: 0 stopped by a signal; 1 it could not start, or a part of it failed;
64 wrong use.`,
		Example: `  # Try it on one host:
  raftlock-sidecar --dev

  # One of five voters. All hosts have the same key file:
  raftlock-sidecar --name a --bind 10.0.0.1 --key-file /etc/raftlock/cluster.key \
      --join 10.0.0.2 --join 10.0.0.3 --expect 5`,
		Args:          noArguments,
		Version:       versionText(),
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := prepare(cmd); err != nil {
				return err
			}
			return f.run(cmd)
		},
	}
	cmd.SetVersionTemplate("{{.Version}}\n")
	cmd.SetFlagErrorFunc(explainFlag)
	cmd.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.ToLower(strings.ReplaceAll(name, "_", "-")))
	})
	config := newConfig(f, prepare)
	cmd.AddCommand(newVersion(), newKey(), config)
	f.register(cmd.Flags())
	for _, verb := range config.Commands() {
		verb.Flags().SortFlags = false
		verb.Flags().AddFlagSet(cmd.Flags())
	}
	completions(cmd)
	return cmd
}

// completions sets what a shell offers after each flag. Without this, it would offer
// files.
func completions(cmd *cobra.Command) {
	words := map[string][]string{
		"role":        {daemon.RoleAuto, daemon.RoleForwarder},
		"expect":      {"1", "3", "5"},
		"log-level":   {"debug", "info", "warn", "error"},
		"log-format":  {formatText, formatJSON},
		"config":      {"yaml", "yml"}, // file name extensions
		"policy-file": {"yaml", "yml"},
	}
	directives := map[string]cobra.ShellCompDirective{
		"data-dir": cobra.ShellCompDirectiveFilterDirs, "dev-dir": cobra.ShellCompDirectiveFilterDirs,
		"socket": cobra.ShellCompDirectiveDefault, "admin-socket": cobra.ShellCompDirectiveDefault,
		"config": cobra.ShellCompDirectiveFilterFileExt, "policy-file": cobra.ShellCompDirectiveFilterFileExt,
	}
	for _, name := range files {
		directives[name] = cobra.ShellCompDirectiveDefault
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		directive, given := directives[f.Name]
		if !given {
			directive = cobra.ShellCompDirectiveNoFileComp
		}
		// It fails only for a flag that does not exist.
		_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(words[f.Name], directive))
	})
}

func (f *flags) register(s *pflag.FlagSet) {
	o := &f.opt
	s.SortFlags = false
	s.StringVar(&f.config, "config", "", "YAML file of settings (default: "+defaultFile+" if it exists; with --dev: none)")
	s.StringVar(&o.Name, "name", o.Name, "name of this agent; each agent needs another one")
	s.StringVar(&o.DataDir, "data-dir", o.DataDir, "folder for the agent's data. Keep it: with an empty folder the agent is a new one")
	s.StringVar(&o.Socket, "socket", o.Socket, "path of the Unix socket for applications")
	s.StringVar(&o.SocketGroup, "socket-group", o.SocketGroup, "name or number of the group that may use --socket (default: the group that the agent runs as)")
	s.StringVar(&o.AdminSocket, "admin-socket", o.AdminSocket, "path of the Unix socket for administrators; only this user and root can open it")
	s.StringVar(&o.Bind, "bind", o.Bind, "IP address of this host to listen on for other agents")
	s.StringVar(&o.Advertise, "advertise", o.Advertise, "IP address that other agents connect to, if it differs from --bind")
	s.IntVar(&o.GossipPort, "gossip-port", o.GossipPort, "UDP and TCP port that agents find each other by; the same on every host")
	s.IntVar(&o.PeerPort, "peer-port", o.PeerPort, "TCP port for Raft and for forwarded requests")
	s.Var(&words{to: &o.Join}, "join", "other agents to connect to: host or host:port, where the port is --gossip-port unless given. Can be repeated. The agent keeps trying")
	s.IntVar(&o.Expect, "expect", o.Expect, "number of voters that start a new cluster: 1, 3 or 5; the same on every agent")
	s.Var(&words{to: &o.Initial}, "initial", "names (see --name) of the voters that start a new cluster; the same on every agent (default: the first that find each other)")
	s.StringVar(&o.Role, "role", o.Role, "auto: the agent may become a voter; forwarder: it never does")
	s.StringVar(&o.Zone, "zone", o.Zone, "where this host is, such as a data center or a rack. Voters are spread over the zones, so that losing one zone of three does not stop the cluster")
	s.Var(&o.ReplaceAfter, "replace-after", "how long a voter must be away before another agent takes its place; off: never. If it is not given, 10s is enough while a starting agent waits. Give the same on every agent")
	s.StringVar(&o.KeyFile, "key-file", o.KeyFile, "file with the key by which agents recognize each other; the same on every host (raftlock-sidecar key new makes one). Needed if other hosts can reach --bind. The agent notices changes while it runs")
	s.BoolVar(&o.InsecurePlaintext, "insecure-plaintext", o.InsecurePlaintext, "also accept agents without a key. Traffic with them is not encrypted, and anybody who reaches the ports can take any lock")
	s.BoolVar(&o.RequireKey, "require-key", o.RequireKey, "accept only agents with a key, even if --insecure-plaintext is given")
	s.StringVar(&o.TLSCert, "tls-cert", o.TLSCert, "PEM file with this agent's certificate, if agents use certificates for their connections. --key-file is needed too")
	s.StringVar(&o.TLSKey, "tls-key", o.TLSKey, "PEM file with the private key of --tls-cert")
	s.StringVar(&o.TLSCA, "tls-ca", o.TLSCA, "PEM file with the authorities that sign the agents' certificates")
	s.StringVar(&o.TLSPeerName, "tls-peer-name", o.TLSPeerName, "DNS name or URI that the certificate of every agent has")
	s.BoolVar(&o.TLSAcceptKey, "tls-accept-key", o.TLSAcceptKey, "also accept agents that have only the key, while certificates are being installed")
	s.StringVar(&o.PolicyFile, "policy-file", o.PolicyFile, "YAML file that says who on this host may take, read and force-release which locks (default: every user of --socket may take and read all). The agent notices changes while it runs")
	s.StringVar(&o.HTTP, "http", o.HTTP, "also serve a web page, JSON, /metrics, /healthz and /readyz at this loopback host:port, such as 127.0.0.1:7951 (default: off)")
	s.BoolVar(&o.HTTPWrites, "http-writes", o.HTTPWrites, "allow --http to take, renew and release locks. Any user of this host can then do so")
	s.StringVar(&o.MetricsAddr, "metrics-addr", o.MetricsAddr, "serve /metrics, /healthz and /readyz, and nothing else, at this host:port, such as :7952 for all addresses. It shows no lock names and asks for no password (default: off)")
	s.Var(&o.LimitRate, "limit-rate", "maximum requests per second of one user; off: no limit. Releases and heartbeats are never refused")
	s.Var(&o.LimitBurst, "limit-burst", "number of requests that one user may make at once, above --limit-rate; off only if --limit-rate is off")
	s.Var(&o.LimitConcurrent, "limit-concurrent", "maximum concurrent requests of one user, including waiting ones; off: no limit")
	s.DurationVar(&o.HeartbeatInterval, "heartbeat-interval", o.HeartbeatInterval, "how often the leader sends heartbeats; a voter that hears none for ten times as long (Raft's HeartbeatTimeout) starts an election")
	s.DurationVar(&o.ElectionTimeout, "election-timeout", o.ElectionTimeout, "how long a candidate waits for votes; at least ten times --heartbeat-interval (Raft's ElectionTimeout)")
	s.DurationVar(&o.SnapshotInterval, "snapshot-interval", o.SnapshotInterval, "how often a voter checks whether to write a snapshot (Raft's SnapshotInterval)")
	s.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error (with --dev the default is warn)")
	s.StringVar(&f.logFormat, "log-format", formatText, "text or json")
	s.StringVar(&f.auditLog, "audit-log", "", "file to which a line is appended whenever somebody took, lost or released a lock, or was refused (default: none)")
	s.BoolVar(&o.Dev, "dev", false, "run a cluster of this one agent, reachable from this host only, to try it out")
	s.StringVar(&f.devDir, "dev-dir", "", "with --dev: folder for its data and sockets (default: ~/.local/state/raftlock-dev)")
	acceptManyForms(s)
}

func (f *flags) run(cmd *cobra.Command) error {
	opt := f.opt
	log, err := f.logger(cmd.ErrOrStderr())
	if err := errors.Join(err, f.validate()); err != nil {
		return err
	}
	for _, remark := range f.warnings {
		log.Warn("look at the settings", "reason", remark)
	}
	if opt.Dev {
		dir, err := f.devFolder()
		if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
			return failure{err}
		}
	}
	opt.Log = log
	_, opt.ReplaceAfterGiven = f.origins["replace-after"]
	opt.Version = version.Get().Version
	if opt.Dev {
		opt.Reached = func() { printNextCommands(cmd.OutOrStdout(), opt) }
	}
	if err := opt.FromSystemd(); err != nil {
		return failure{err}
	}
	if inContainer() {
		opt.AwaitHolders = containerLinger
	}
	switch err := runWithTelemetry(cmd.Context(), opt, f.auditLog); {
	case err == nil:
		return nil
	case errors.Is(err, daemon.ErrStartAgain) && inContainer():
		return failure{errRestartInPlace}
	default:
		return failure{errors.New(f.origins.addOriginsInBrackets(err.Error()) + whatToDo(err))}
	}
}

// validate returns everything that is wrong with the options. Each error names the
// variable, or the line of the file, that the value comes from. validate also adds
// warnings about values that are allowed, but were probably not meant.
func (f *flags) validate() error {
	for _, remark := range f.opt.Remarks() {
		f.addWarning("%s", f.origins.addOrigin(remark))
	}
	err := f.opt.Validate()
	if err == nil {
		return nil
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = f.origins.addOrigin(line)
	}
	return errors.New(strings.Join(lines, "\n"))
}

// applyDev sets the defaults of --dev, if --dev is given, for all settings that were not
// given.
func (f *flags) applyDev(s *pflag.FlagSet) error {
	if !f.opt.Dev {
		if f.devDir != "" {
			return errors.New("--dev-dir is for --dev: give --data-dir and --socket, or --dev")
		}
		return nil
	}
	dir, err := f.devFolder()
	if err != nil {
		return err
	}
	dev := daemon.DevOptions(dir)
	for name, value := range map[string]string{
		"data-dir": dev.DataDir, "socket": dev.Socket, "admin-socket": dev.AdminSocket, "expect": strconv.Itoa(dev.Expect),
		"gossip-port": strconv.Itoa(dev.GossipPort), "peer-port": strconv.Itoa(dev.PeerPort),
		"log-level": "warn", // keep the next commands on the screen
	} {
		if flag := s.Lookup(name); !flag.Changed || f.isForClients(name) {
			if err := flag.Value.Set(value); err != nil {
				return err
			}
			f.origins[name] = "--dev"
		}
	}
	return nil
}

// isForClients reports whether the path of this socket comes from a variable that was
// probably exported for the clients of another agent. If the user gives --dev-dir, this
// agent's sockets belong there, and the variable does not count.
func (f *flags) isForClients(name string) bool {
	return isSocket(name) && f.origins[name] == variable(name) && f.origins["dev-dir"] == "--dev-dir"
}

// isSocket reports whether clients use the flag's environment variable too, to find their
// agent.
func isSocket(flag string) bool { return flag == "socket" || flag == "admin-socket" }

func (f *flags) devFolder() (string, error) {
	if f.devDir != "" {
		dir, err := homePath(f.devDir)
		if err != nil {
			return "", fmt.Errorf("--dev-dir %w", err)
		}
		return filepath.Abs(dir)
	}
	if state := os.Getenv("XDG_STATE_HOME"); state != "" {
		return filepath.Join(state, "raftlock-dev"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no home folder (%w): give --dev-dir", err)
	}
	return filepath.Join(home, ".local", "state", "raftlock-dev"), nil
}

func (f *flags) logger(to io.Writer) (*slog.Logger, error) {
	var level slog.Level
	err := level.UnmarshalText([]byte(f.logLevel))
	if err != nil {
		err = fmt.Errorf("--log-level %q: give debug, info, warn or error", f.logLevel)
	}
	o := &slog.HandlerOptions{Level: level}
	switch f.logFormat {
	case formatText:
		return slog.New(telemetry.LogHandler(slog.NewTextHandler(to, o))), err
	case formatJSON:
		return slog.New(telemetry.LogHandler(slog.NewJSONHandler(to, o))), err
	}
	return nil, errors.Join(err, fmt.Errorf("--log-format %q: give text or json", f.logFormat))
}

var plainPath = regexp.MustCompile(`^[\w/.,+@%:-]+$`)

// quoted returns a path as people can paste it into a shell. Double quotes also work inside
// single ones.
func quoted(path string) string {
	if plainPath.MatchString(path) {
		return path
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(path) + `"`
}

// raftlockPath returns how to call the program raftlock. If it is in the same directory
// as this program, as after "make run", that is its path, because it may not be in PATH.
func raftlockPath() string {
	if exe, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(exe), "raftlock")
		if _, err := os.Stat(beside); err == nil {
			return quoted(beside)
		}
	}
	return "raftlock"
}

// printNextCommands prints the commands to type next, for a person who tries RaftLock
// out.
func printNextCommands(w io.Writer, o daemon.Options) {
	page := ""
	if o.HTTP != "" {
		page = "Its page: http://" + o.HTTP + "\n"
	}
	_, _ = fmt.Fprintf(w, `A RaftLock of one host. Its socket: %s
%sIts state is kept in %s. Ctrl-C stops the agent. In another terminal, type:

  export RAFTLOCK_SOCKET=%s
  export RAFTLOCK_ADMIN_SOCKET=%s
  %s run hello -- sh -c 'echo "holding with token $RAFTLOCK_TOKEN"; %s get hello'

`, o.Socket, page, o.DataDir, quoted(o.Socket), quoted(o.AdminSocket), raftlockPath(), raftlockPath())
}
