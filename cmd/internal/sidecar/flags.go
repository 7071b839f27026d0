//go:build linux || darwin

package sidecar

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/internal/typed"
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
	s.IntVar(&o.Expect, "expect", o.Expect, "initial number of voters: 1, 3 or 5; the same on every agent. If unset, it follows from 3 or 5 names in --initial")
	s.Var(&list{to: &o.Initial}, "initial", "names of the 1, 3 or 5 initial voters; the same on every agent (default: any)")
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
	s.StringVar(&o.TenantPort.Listen, "tenants-listen", "", "host:port for tenants' agents (default: port 7953 of --bind)")
	s.StringVar(&o.TenantPort.Cert, "tenants-cert", "", "PEM certificate of the tenants' port, reloaded on change")
	s.StringVar(&o.TenantPort.Key, "tenants-key", "", "PEM private key of --tenants-cert")
	s.Var(&list{to: &o.TenantPort.FormerClusters}, "tenants-former-clusters", "after a restore: ids of lost clusters that the backup does not cover, whose tenants' agents may join this one")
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
