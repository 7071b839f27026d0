package options

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/typed"
)

func TestOptionsTellAllThatIsWrong(t *testing.T) {
	key := filepath.Join(t.TempDir(), "cluster.key")
	write(t, key, newKey(t))
	token := filepath.Join(t.TempDir(), "token")
	write(t, token, "secret\n")
	tenant := func(change func(*Options)) func(*Options) {
		return func(o *Options) {
			o.Role, o.Join, o.TokenFile = RoleTenant, []string{"locks.example", "::1", "[::1]:1"}, token
			o.ServerPins = []string{"sha256:" + strings.Repeat("0", 64)}
			change(o)
		}
	}
	for _, c := range []struct {
		name   string
		change func(*Options)
		want   []string // words in the error; none: the options are valid
	}{
		{"the defaults", func(o *Options) { o.Expect = Default().Expect }, []string{"--expect 5 waits for other agents, so the agents need a key", "--expect 1", "--dev"}},
		{"the defaults with a key", func(o *Options) { o.Expect, o.KeyFile = 5, key }, nil},
		{"the defaults in plaintext", func(o *Options) { o.Expect, o.InsecurePlaintext = 5, true }, nil},
		{"a single agent without a key", func(*Options) {}, nil},
		{"a joiner without a key", func(o *Options) { o.Expect, o.Join = 1, []string{"127.0.0.2"} }, []string{"--join names other agents", "--key-file"}},
		{"one host", func(o *Options) { *o = Dev("/tmp/x"); o.Name = "a" }, nil},
		{"a forwarder", func(o *Options) { o.Role, o.Join, o.KeyFile = RoleForwarder, []string{"127.0.0.2"}, key }, nil},
		{"a tenant", tenant(func(*Options) {}), nil},
		{"a tenant with nothing", func(o *Options) { o.Role = RoleTenant }, []string{"needs --join", "needs --token-file", "needs --server-pin"}},
		{"a tenant with mistakes", tenant(func(o *Options) {
			o.Name, o.Join, o.TokenFile, o.ServerPins, o.Prefix = "a/b", []string{"a:x"}, token+"x", []string{"abc"}, "/shop/"
		}), []string{"--name", `--join "a:x"`, "--token-file", `--server-pin "abc"`, `--prefix "/shop/"`}},
		{"a tenant with the key", tenant(func(o *Options) { o.KeyFile = key }), []string{"remove --key-file"}},
		{"a tenant without its role", tenant(func(o *Options) { o.Role = RoleAuto }), []string{"only for --role tenant"}},
		{"everything at once", func(o *Options) {
			o.Name, o.DataDir, o.Expect, o.Role, o.SnapshotInterval = "a/b", "", 4, "voter", 0
		}, []string{"--name", "--data-dir", "--expect 4", "--role", "--snapshot-interval"}},
		{"beyond loopback in plain text", func(o *Options) { o.Bind = "10.0.0.1" }, []string{"noclobber; raftlock-sidecar key new > cluster.key", "--key-file", "--insecure-plaintext"}},
		{"beyond loopback with a key", func(o *Options) { o.Bind, o.KeyFile = "10.0.0.1", key }, nil},
		{"from plaintext to a key", func(o *Options) { o.Bind, o.KeyFile, o.InsecurePlaintext, o.RequireKey = "10.0.0.1", key, true, true }, nil},
		{"a key that is not there", func(o *Options) { o.KeyFile = key + "x" }, []string{"--key-file"}},
		{"a key is required from others only", func(o *Options) { o.RequireKey = true }, []string{"--require-key needs --key-file"}},
		{"a certificate without its key", func(o *Options) { o.KeyFile, o.TLSCert = key, "cert.pem" }, []string{"--tls-key", "--tls-ca", "--tls-peer-name"}},
		{"a wildcard that nobody can dial", func(o *Options) { o.Bind, o.InsecurePlaintext = "0.0.0.0", true }, []string{"--advertise"}},
		{"a wildcard with an address", func(o *Options) { o.Bind, o.InsecurePlaintext, o.Advertise = "::", true, "10.0.0.1" }, nil},
		{"no IP", func(o *Options) { o.Bind, o.Advertise = "localhost", "example.com" }, []string{"--bind", "--advertise"}},
		{"a path too long", func(o *Options) { o.Socket = "/" + strings.Repeat("x", 107) }, []string{"--socket", "107"}},
		{"one path twice", func(o *Options) { o.AdminSocket = o.Socket }, []string{"--admin-socket"}},
		{"nobody's group", func(o *Options) { o.SocketGroup = "no-such-group" }, []string{"--socket-group", "no-such-group"}},
		{"a group's number", func(o *Options) { o.SocketGroup = "54321" }, nil},
		{"one port twice", func(o *Options) { o.GossipPort = o.PeerPort }, []string{"--gossip-port", "--peer-port"}},
		{"HTTP for everybody", func(o *Options) { o.HTTP = "0.0.0.0:80" }, []string{"--http", "loopback"}},
		{"HTTP on no port", func(o *Options) { o.HTTP = "127.0.0.1:79510" }, []string{`--http "127.0.0.1:79510"`, "65535"}},
		{"metrics for everybody", func(o *Options) { o.MetricsAddr = ":7952" }, nil},
		{"metrics on a bare port", func(o *Options) { o.MetricsAddr = "7952" }, []string{`--metrics-addr "7952"`, "host:port"}},
		{"metrics on no port", func(o *Options) { o.MetricsAddr = "[::]:79520" }, []string{"--metrics-addr", "65535"}},
		{"metrics on a taken port", func(o *Options) { o.MetricsAddr, o.HTTP = ":7951", "127.0.0.1:7951" }, []string{"--metrics-addr", "--http"}},
		{"a URL to join", func(o *Options) { o.Join = []string{"http://a"} }, []string{`--join "http://a"`, "URL"}},
		{"HTTP on a taken port", func(o *Options) { o.HTTP = "127.0.0.1:7950" }, []string{"--http"}},
		{"elections faster than heartbeats", func(o *Options) { o.ElectionTimeout = 500 * time.Millisecond }, []string{"--election-timeout", "--heartbeat-interval"}},
		{"initial and expect differ", func(o *Options) { o.Initial = []string{"a", "b", "c"} }, []string{"--initial", "--expect"}},
		{"a name twice", func(o *Options) { o.Expect, o.Initial = 3, []string{"a", "a", "b"} }, []string{`duplicate or empty name "a"`}},
		{"a forwarder that shall vote", func(o *Options) {
			o.Name, o.Role, o.Join, o.Expect, o.Initial = "a", RoleForwarder, []string{"127.0.0.2"}, 1, []string{"a"}
		}, []string{"--role forwarder"}},
		{"a forwarder alone", func(o *Options) { o.Role = RoleForwarder }, []string{"--join"}},
		{"what gossip cannot carry", func(o *Options) { o.Name, o.Join = "a b", []string{"", "b:c:d"} }, []string{"--name", `""`, "b:c:d", "--join"}},
		{"a prefix that would be ignored", func(o *Options) { o.Prefix = "shop/" }, []string{"--prefix", "--role tenant"}},
		{"a zone", func(o *Options) { o.Zone, o.ReplaceAfter = "eu-central-1a", typed.Never }, nil},
		{"a forwarder that prefers to lead", func(o *Options) { o.Role, o.Join, o.PreferLeader = RoleForwarder, []string{"127.0.0.2"}, true }, []string{"--prefer-leader", "never votes"}},
		{"the longest name of a node", func(o *Options) { o.Machine = strings.Repeat("m", 253) }, nil},
		{"a machine with a longer name", func(o *Options) { o.Machine = strings.Repeat("m", 254) }, []string{"--machine", "254", "253"}},
		{"a machine with an escape sequence", func(o *Options) { o.Machine = "m\x1b[2J" }, []string{"--machine", "one word"}},
		{"a machine in Latin-1", func(o *Options) { o.Machine = "z\xfcrich" }, []string{"--machine", "UTF-8"}},
		{"a zone in Latin-1", func(o *Options) { o.Zone = "z\xfcrich" }, []string{"--zone", "UTF-8"}},
		{"a zone of two words", func(o *Options) { o.Zone = "room 1" }, []string{"--zone", "one word"}},
		{"voters that may not even restart", func(o *Options) { o.ReplaceAfter = 0 }, []string{"--replace-after 0s", "5s or more, or off"}},
		{"one host among others", func(o *Options) {
			*o = Dev("/tmp/x")
			o.Name, o.Join, o.Expect = "a", []string{"127.0.0.2"}, 3
		}, []string{"--join", "--expect 3"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := Default()
			o.Name, o.Expect = "a", 1
			c.change(&o)
			err := o.Validate()
			if (err == nil) != (len(c.want) == 0) {
				t.Fatalf("Validate: %v", err)
			}
			for _, w := range c.want {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("%q does not name %s", err, w)
				}
			}
		})
	}
}

// If a new agent would wait for ever because of its options, it says why. If an agent is
// in a cluster already, it says nothing, because these options have no effect any more.
func TestRemarks(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Options)
		want   string
	}{
		{"the defaults", func(*Options) {}, "--expect 1 for a cluster of this host alone"},
		{"a host without a name", func(o *Options) { o.Name, o.Join = "localhost.localdomain", []string{"127.0.0.2"} }, "each agent needs a unique name"},
		{"a short name and a full one", func(o *Options) {
			o.Name, o.Join, o.Initial = "b1.example.com", []string{"127.0.0.2"}, []string{"b1", "b2", "b3", "b4", "b5"}
		}, `--initial names "b1"`},
		{"one of several", func(o *Options) { o.Join = []string{"127.0.0.2"} }, ""},
		{"alone", func(o *Options) { o.Name, o.Expect = "localhost", 1 }, ""},
	} {
		o := Default()
		o.Name, o.DataDir = "a", t.TempDir()
		c.change(&o)
		if got := o.Remarks(); !strings.Contains(fmt.Sprint(got), c.want) || c.want == "" && len(got) > 0 {
			t.Errorf("%s: %q", c.name, got)
		}
		write(t, filepath.Join(o.DataDir, "bootstrap"), `{"cluster":"x"}`)
		if got := o.Remarks(); len(got) > 0 {
			t.Errorf("%s, in a cluster: %q", c.name, got)
		}
	}
}

func TestEveryPEMFileIsCheckedForDamage(t *testing.T) {
	o := alone(t)
	for flag, path := range map[string]*string{
		"--tls-cert": &o.TLSCert, "--tls-key": &o.TLSKey, "--tls-ca": &o.TLSCA, "--tenants-cert": &o.TenantPort.Cert, "--tenants-key": &o.TenantPort.Key,
	} {
		*path = filepath.Join(t.TempDir(), "cut.pem")
		write(t, *path, "a title\n-----BEGIN CERTIFICATE-----\nMII")
		if got := fmt.Sprint(o.Remarks()); !strings.Contains(got, flag+" "+*path+": the block at line 2 is damaged") {
			t.Errorf("%s: got %q", flag, got)
		}
	}
}

// newKey returns a line for a key file.
func newKey(t *testing.T) string {
	t.Helper()
	line, err := trust.NewLine(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return line + "\n"
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// alone returns the options for an agent that is alone on one host.
func alone(t *testing.T) Options {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	o := Dev(dir)
	o.Name, o.Log = "a", slog.New(slog.DiscardHandler)
	return o
}
