//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon"
	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/cmd/internal/output"
	"github.com/raftlock/raftlock/cmd/internal/version"
	"github.com/raftlock/raftlock/internal/shell"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/telemetry"
)

const (
	formatText = "text"
	formatJSON = "json"
)

// flags holds the settings from the command line, the environment variables and the file.
type flags struct {
	opt       options.Options
	devDir    string
	test      bool
	logLevel  string
	logFormat string
	auditLog  string
	config    string
	origins   origins
	// besideFile has the settings whose path is relative to the settings file.
	besideFile []string
	// warnings describe settings that are valid but probably mistakes.
	warnings []string
}

func newFlags() *flags { return &flags{opt: options.Default(), origins: origins{}} }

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
// default settings file's path.
func newCommandWith(env map[string]string, standard string) *cobra.Command {
	f := newFlags()
	prepare := func(cmd *cobra.Command) (string, error) {
		if f.test {
			return "", errors.New("--test has no settings to check or show: remove it")
		}
		path, remarks, err := load(cmd.Flags(), env, f.origins, standard)
		f.warnings, f.opt.PrefixGiven = remarks, cmd.Flags().Changed("prefix")
		f.opt.InContainer = hasOwnFiles(os.Getppid(), env, pathExists)
		if err != nil {
			return "", err
		}
		err = errors.Join(f.applyDev(cmd.Flags()), f.resolvePaths(cmd.Flags(), path), f.useCredential(cmd.Flags(), env))
		f.warnOfLiterals(cmd.Flags())
		return path, err
	}
	cmd := &cobra.Command{
		Use:   "raftlock-sidecar",
		Short: "The RaftLock agent of one host",
		Long: `raftlock-sidecar runs the RaftLock agent, which serves locks on a Unix socket.
Voters replicate the locks with Raft; other agents forward requests to the leader.

A flag (--data-dir) overrides its environment variable (RAFTLOCK_DATA_DIR), which
overrides its key in the YAML file (data-dir). Socket paths in the file override
their variables, which shells often export for clients. --config, --dev and
--dev-dir cannot be in the file. Durations need a unit (500ms, 1m30s). Lists are
separated by commas, or are YAML lists.

SIGINT or SIGTERM stops the agent cleanly; a second signal kills it. Programs
keep their locks while it restarts.

Exit status: 0 stopped by a signal; 1 failure; 64 usage error.`,
		Example: `  # Try it on one host:
  raftlock-sidecar --dev

  # One of five voters. All hosts have the same key file:
  raftlock-sidecar --name a --bind 10.0.0.1 --key-file /etc/raftlock/cluster.key \
      --join 10.0.0.2 --join 10.0.0.3 --expect 5

  # When all five run for the first time, on one of them:
  raftlock admin init`,
		Args:          noArguments,
		Version:       versionText(),
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.test {
				return f.runTest(cmd)
			}
			if _, err := prepare(cmd); err != nil {
				return err
			}
			return f.run(cmd)
		},
	}
	cmd.SetVersionTemplate("{{.Version}}\n")
	cmd.SetFlagErrorFunc(explainFlag)
	cmd.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(flagName(name))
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

// completions registers shell completions for flag values. The default would be file names.
func completions(cmd *cobra.Command) {
	words := map[string][]string{
		"role":        {options.RoleAuto, options.RoleForwarder, options.RoleTenant},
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
	s.StringVar(&f.config, "config", "", "YAML settings file (default: "+defaultFile+" if it exists; none with --dev)")
	s.StringVar(&o.Name, "name", o.Name, "unique name of this agent")
	s.StringVar(&o.DataDir, "data-dir", o.DataDir, "directory for the agent's state; with an empty one it is a new server")
	s.Var(&o.DataDirSize, "data-dir-size", "most that --data-dir may take, such as 2GiB; for a quota that df does not show")
	s.StringVar(&o.Socket, "socket", o.Socket, "Unix socket for applications")
	s.StringVar(&o.SocketGroup, "socket-group", o.SocketGroup, "group that may use --socket (default: the agent's group)")
	s.StringVar(&o.AdminSocket, "admin-socket", o.AdminSocket, "Unix socket for administrators (the agent's user and root)")
	s.StringVar(&o.Bind, "bind", o.Bind, "IP address to listen on for other agents, or its interface (eth0) or subnet (10.0.0.0/16)")
	s.StringVar(&o.Advertise, "advertise", o.Advertise, "IP address that other agents dial (default: --bind)")
	s.IntVar(&o.GossipPort, "gossip-port", o.GossipPort, "UDP and TCP port for gossip; usually the same on every host")
	s.IntVar(&o.PeerPort, "peer-port", o.PeerPort, "TCP port for Raft and forwarded requests")
	s.Var(&list{to: &o.Join}, "join", "agents to join, as host[:port] (default port: --gossip-port, or 7953 for a tenant); retried forever")
	s.IntVar(&o.Expect, "expect", o.Expect, "initial number of voters: 1, 3 or 5; the same on every agent")
	s.Var(&list{to: &o.Initial}, "initial", "names of the initial voters; the same on every agent (default: any)")
	s.BoolVar(&o.JoinOnly, "join-only", o.JoinOnly, "found a cluster only when raftlock admin init says so; false is for throwaway clusters")
	s.StringVar(&o.Role, "role", o.Role, "auto (may become a voter), forwarder (never votes) or tenant (not trusted: no key, no gossip)")
	s.StringVar(&o.TokenFile, "token-file", o.TokenFile, "for --role tenant: file with the tenant's login token, read at each connect")
	s.Var(&list{to: &o.ServerPins}, "server-pin", "for --role tenant: the servers' certificates, each as sha256:HEX")
	s.StringVar(&o.Prefix, "prefix", o.Prefix, "for --role tenant: text put before lock names; \"\" for none (default: the tenant's first prefix)")
	s.StringVar(&o.Zone, "zone", o.Zone, "failure domain, such as a rack; voters are spread over zones")
	s.StringVar(&o.Machine, "machine", o.Machine, "Kubernetes node or hypervisor that this agent runs on; status warns if losing one would stop the cluster")
	s.BoolVar(&o.PreferLeader, "prefer-leader", o.PreferLeader, "as a voter, take over from a leader without this flag, after a healthy minute")
	s.Var(typed.DurationFlag{To: &o.ReplaceAfter, Off: true}, "replace-after", "downtime after which a voter is replaced; the same on every agent. If unset, 10s while a starting agent waits")
	s.StringVar(&o.KeyFile, "key-file", o.KeyFile, "shared cluster key, reloaded on change; only a single agent on loopback needs none")
	s.BoolVar(&o.InsecurePlaintext, "insecure-plaintext", o.InsecurePlaintext, "also accept agents without a key, unencrypted; anybody who reaches the ports can take any lock")
	s.BoolVar(&o.RequireKey, "require-key", o.RequireKey, "override --insecure-plaintext")
	s.StringVar(&o.TLSCert, "tls-cert", o.TLSCert, "this agent's PEM certificate for mutual TLS; needs --key-file too")
	s.StringVar(&o.TLSKey, "tls-key", o.TLSKey, "PEM private key of --tls-cert")
	s.StringVar(&o.TLSCA, "tls-ca", o.TLSCA, "PEM CAs that sign the agents' certificates")
	s.StringVar(&o.TLSPeerName, "tls-peer-name", o.TLSPeerName, "DNS name or URI in every agent's certificate")
	s.BoolVar(&o.TLSAcceptKey, "tls-accept-key", o.TLSAcceptKey, "also accept agents without a certificate, during a rollout")
	s.StringVar(&o.TenantPort.File, "tenants-file", "", "YAML list of the tenants, reloaded on change; opens their port; the same on every agent that may vote")
	s.StringVar(&o.TenantPort.Listen, "tenants-listen", "", "host:port for tenants' sidecars (default: port 7953 of --bind)")
	s.StringVar(&o.TenantPort.Cert, "tenants-cert", "", "PEM certificate of the tenants' port, reloaded on change")
	s.StringVar(&o.TenantPort.Key, "tenants-key", "", "PEM private key of --tenants-cert")
	s.Var(&list{to: &o.TenantPort.FormerClusters}, "tenants-former-clusters", "after a restore on new hosts: ids of the lost clusters, whose tenants' sidecars may join this one")
	s.StringVar(&o.TenantPort.Audience, "tenants-audience", "", "in Kubernetes: accept ServiceAccount tokens with this audience")
	s.StringVar(&o.PolicyFile, "policy-file", o.PolicyFile, "YAML access policy, reloaded on change (default: socket users may take and read all locks)")
	s.StringVar(&o.HTTP, "http", o.HTTP, "loopback host:port for the web page, JSON API, /metrics, /healthz, /readyz and /startupz")
	s.BoolVar(&o.HTTPWrites, "http-writes", o.HTTPWrites, "let any local user take, renew and release locks through --http")
	s.StringVar(&o.MetricsAddr, "metrics-addr", o.MetricsAddr, "host:port, such as :7952, for only /metrics, /healthz, /readyz and /startupz; no authentication")
	s.Var(&list{to: &o.MetricsLocks, pairs: true}, "metrics-locks", "locks with metrics of their own, each as label=pattern (wildcards: * and ?); at most 32")
	s.Var(&o.LimitRate, "limit-rate", "requests per second per user, except releases and heartbeats")
	s.Var(&o.LimitBurst, "limit-burst", "burst size per user; off only with --limit-rate off")
	s.Var(&o.LimitConcurrent, "limit-concurrent", "concurrent requests per user, including waiting ones and watches")
	s.Var(typed.DurationFlag{To: &o.HeartbeatInterval}, "heartbeat-interval", "Raft's heartbeat interval; ten times this is its HeartbeatTimeout, which starts an election")
	s.Var(typed.DurationFlag{To: &o.ElectionTimeout}, "election-timeout", "Raft's ElectionTimeout; at least ten times --heartbeat-interval")
	s.Var(typed.DurationFlag{To: &o.SnapshotInterval}, "snapshot-interval", "Raft's SnapshotInterval: how often to check whether to write a snapshot")
	s.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn (default with --dev) or error")
	s.StringVar(&f.logFormat, "log-format", formatText, "text or json")
	s.StringVar(&f.auditLog, "audit-log", "", "file that records taken, released, lost and refused locks")
	s.BoolVar(&o.Dev, "dev", false, "run a one-agent cluster on loopback")
	s.StringVar(&f.devDir, "dev-dir", "", "directory for the data and sockets of --dev (default: ~/.local/state/raftlock-dev)")
	s.BoolVar(&f.test, "test", false, "run a temporary agent for an application's tests, until standard input closes; ignores variables and the file")
	s.BoolVar(&o.Demo, "demo", false, "begin a new cluster's tokens at 1; only raftlock demo sets it")
	s.Lookup("demo").Hidden = true
	wrapSettings(s)
}

func (f *flags) run(cmd *cobra.Command) error {
	opt := f.opt
	if err := supported(opt); err != nil {
		return err
	}
	log, err := f.logger(cmd.ErrOrStderr())
	if err := errors.Join(err, f.validate()); err != nil {
		return err
	}
	for _, remark := range f.warnings {
		log.Warn("possible mistake in the settings", "reason", remark)
	}
	if opt.Dev {
		dir, err := f.devDirectory()
		if err := errors.Join(err, storage.MakeDir(dir)); err != nil {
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
	if underSystemd(opt) {
		go keepInMemory(log) // a slow disk must delay neither the start nor the exit
	}
	opt.AwaitHolders = newLinger()
	switch err := runWithTelemetry(cmd.Context(), opt, f.auditLog); {
	case err == nil:
		return nil
	case errors.Is(err, daemon.ErrStartAgain) && inContainer():
		return failure{fmt.Errorf("%w to switch this host to the recovered cluster", errRestartInPlace)}
	case errors.Is(err, address.ErrChanged) && !underSystemd(opt):
		return failure{errors.Join(err, errRestartInPlace)}
	default:
		in := installation{
			uid: os.Geteuid(), systemd: underSystemd(opt), dataDir: opt.DataDir, auditLog: f.auditLog,
			sockets: []string{opt.Socket, opt.AdminSocket},
		}
		return failure{errors.New(f.origins.addOrigin(err).Error() + in.whatToDo(err))}
	}
}

// validate returns everything that is wrong with the options. Each error names the
// variable, or the line of the file, that the value comes from. validate also adds
// warnings about values that are allowed, but were probably not meant.
func (f *flags) validate() error {
	for _, remark := range f.opt.Remarks() {
		f.addWarning("%s", f.origins.addOrigin(remark))
	}
	return f.origins.addOrigins(f.opt.Validate())
}

// applyDev sets the defaults of --dev, if --dev is given, for all settings that were not
// given.
func (f *flags) applyDev(s *pflag.FlagSet) error {
	if !f.opt.Dev {
		if f.devDir != "" {
			return errors.New("--dev-dir needs --dev: add --dev, or use --data-dir and --socket")
		}
		return nil
	}
	dir, err := f.devDirectory()
	if err != nil {
		return err
	}
	dev := options.Dev(dir)
	for name, value := range map[string]string{
		"data-dir": dev.DataDir, "socket": dev.Socket, "admin-socket": dev.AdminSocket, "expect": strconv.Itoa(dev.Expect),
		"gossip-port": strconv.Itoa(dev.GossipPort), "peer-port": strconv.Itoa(dev.PeerPort),
		"join-only": strconv.FormatBool(dev.JoinOnly),
		"log-level": "warn", // so that logs do not scroll the usage hints away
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

// isForClients reports whether to ignore a socket's environment variable.
// An explicit --dev-dir overrides the variable, which was probably exported
// for another agent's clients.
func (f *flags) isForClients(name string) bool {
	return isSocket(name) && f.origins[name] == variable(name) && f.origins["dev-dir"] == "--dev-dir"
}

// isSocket reports whether clients use the flag's environment variable too, to find their
// agent.
func isSocket(flag string) bool { return flag == "socket" || flag == "admin-socket" }

func (f *flags) devDirectory() (string, error) {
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
		return "", fmt.Errorf("no home directory (%w): give --dev-dir", err)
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
	var format func(io.Writer) slog.Handler
	switch f.logFormat {
	case formatText:
		format = func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, o) }
	case formatJSON:
		format = func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, o) }
	default:
		return nil, errors.Join(err, fmt.Errorf("--log-format %q: give text or json", f.logFormat))
	}
	if output.ToJournal(to) {
		return slog.New(telemetry.LogHandler(output.JournalHandler(to, format))), err
	}
	return slog.New(telemetry.LogHandler(format(to))), err
}

// raftlockPath returns the CLI's name for printed commands. A CLI in this executable's
// directory (as after "make run") gets its full path, since it may not be in PATH.
func raftlockPath() string {
	if exe, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(exe), "raftlock")
		if _, err := os.Stat(beside); err == nil {
			return shell.Quote(beside)
		}
	}
	return "raftlock"
}

// printNextCommands prints getting-started commands for --dev.
func printNextCommands(w io.Writer, o options.Options) {
	page := ""
	if o.HTTP != "" {
		page = "Its page: http://" + o.HTTP + "\n"
	}
	script := `echo "holding with token $RAFTLOCK_TOKEN"; ` + raftlockPath() + " get hello"
	_, _ = fmt.Fprintf(w, `A RaftLock of one host. Its socket: %s
%sIts state is kept in %s. Ctrl-C stops the agent. In another terminal, type:

  export RAFTLOCK_SOCKET=%s
  export RAFTLOCK_ADMIN_SOCKET=%s
  %s run hello -- sh -c %s

`, o.Socket, page, o.DataDir, shell.Quote(o.Socket), shell.Quote(o.AdminSocket), raftlockPath(), shell.Quote(script))
}
