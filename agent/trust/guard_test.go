package trust

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/filewatch"
)

func TestOpenNamesEachMistake(t *testing.T) {
	dir := t.TempDir()
	empty, missing := filepath.Join(dir, "empty"), filepath.Join(dir, "missing")
	write(t, empty, "")
	good := newAuthority(t).with(t, agentName, time.Hour)
	change := func(edit func(*Config)) Config {
		c := good
		edit(&c)
		return c
	}
	for _, test := range []struct {
		name string
		c    Config
		want []string // how each line begins
	}{
		{"good", good, nil},
		{"no key in the file", Config{KeyFile: empty}, []string{"--key-file " + empty + ": the file has no key"}},
		{"no file, even if plaintext is allowed", Config{KeyFile: missing, Plaintext: true}, []string{"--key-file: "}},
		{"only a certificate", Config{Cert: good.Cert}, []string{"--key-file is missing", "--tls-key is missing", "--tls-ca is missing", "--tls-peer-name is missing"}},
		{"only --tls-accept-key", Config{KeyFile: good.KeyFile, AcceptKey: true}, []string{"--tls-cert is missing", "--tls-key is missing", "--tls-ca is missing", "--tls-peer-name is missing"}},
		{"files are missing", change(func(c *Config) { c.KeyFile, c.CA = missing, missing }), []string{"--key-file: ", "--tls-cert, --tls-key or --tls-ca: "}},
		{"the key of another certificate", change(func(c *Config) { c.CertKey = newAuthority(t).with(t, agentName, time.Hour).CertKey }), []string{"--tls-cert or --tls-key: "}},
		{"no authority", change(func(c *Config) { c.CA = empty }), []string{"--tls-ca: "}},
		{"another name", change(func(c *Config) { c.PeerName = "other.test" }), []string{"--tls-cert: other agents would refuse this certificate"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := Open(test.c)
			var lines []string
			if err != nil {
				lines = strings.Split(err.Error(), "\n")
			}
			if !slices.EqualFunc(lines, test.want, strings.HasPrefix) {
				t.Errorf("got %q", lines)
			}
		})
	}
}

// Only the agent's user cannot read the file, so a person who looks at it as root sees nothing
// wrong.
func TestKeyFileOfAnotherUser(t *testing.T) {
	g := &Guard{log: slog.New(slog.DiscardHandler)}
	err := g.loadKeys(nil, &fs.PathError{Op: "open", Path: "cluster.key", Err: fs.ErrPermission})
	if want := fmt.Sprintf("let the agent's user read it (user id %d)", os.Geteuid()); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

// run runs g until the returned function is called.
func run(g *Guard) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- g.Run(ctx) }()
	return func() {
		cancel()
		<-done
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestKeysChangeWhileTheAgentRuns(t *testing.T) {
	path, other := keyFile(t, 1), keyFile(t, 1, 2)
	synctest.Test(t, func(t *testing.T) {
		g, peer := open(t, Config{KeyFile: path}), open(t, Config{KeyFile: other})
		defer run(g)()
		old := connect(peer, g)
		defer old.close()
		if old.dialErr != nil || old.secured != keyProtocol+id(1) {
			t.Fatalf("%+v", old)
		}
		for _, step := range []struct {
			name, file string
			want       []string
			open       bool // the connection that key 1 proved
		}{
			{"a new key", linesOf(1, 2), []string{id(1), id(2)}, true},
			{"half written", line(2)[:20], []string{id(1), id(2)}, true},
			{"empty", "", []string{id(1), id(2)}, true},
			{"a comment", "#\n" + linesOf(1, 2), []string{id(1), id(2)}, true},
			{"without the old key", linesOf(2), []string{id(2)}, false},
		} {
			changed, before := g.Changed(), g.Keys()
			write(t, path, step.file)
			time.Sleep(3 * filewatch.Interval)
			synctest.Wait()
			if got := g.Keys(); !slices.Equal(got, step.want) || isClosed(changed) == slices.Equal(before, got) {
				t.Fatalf("%s: got %v, changed: %v", step.name, got, isClosed(changed))
			}
			if err := ping(old); (err == nil) != step.open {
				t.Errorf("%s: the connection: %v", step.name, err)
			}
		}
		fresh := connect(peer, g)
		defer fresh.close()
		if fresh.dialErr != nil || fresh.secured != keyProtocol+id(2) {
			t.Errorf("%+v", fresh)
		}
	})
}

// ping sends a byte from the server to the client.
func ping(c *contact) error {
	written := make(chan error, 1)
	go func() {
		_, err := c.server.Write([]byte{1})
		written <- err
	}()
	_, err := io.ReadFull(c.client, make([]byte, 1))
	return errors.Join(err, <-written)
}

func TestCertificatesExpireAndAreRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, next := newAuthority(t), newAuthority(t)
		short, long := ours.with(t, agentName, 24*time.Hour), ours.with(t, agentName, 100*24*time.Hour)
		a, b := open(t, short), open(t, long)
		start := time.Now()
		if !a.Expires().Equal(start.Add(24*time.Hour)) || a.ExpiresSoon() || b.ExpiresSoon() {
			t.Errorf("it expires %v, soon: %v, %v", a.Expires(), a.ExpiresSoon(), b.ExpiresSoon())
		}
		early := connect(a, b)
		defer early.close()

		time.Sleep(19 * time.Hour)
		if !a.ExpiresSoon() {
			t.Error("five hours before the end of a day nobody is warned")
		}
		time.Sleep(6 * time.Hour)
		for _, c := range []*contact{connect(a, b), connect(b, a)} {
			for _, err := range []error{c.dialErr, c.acceptErr} {
				if !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "expired") {
					t.Errorf("after the end: %v", err)
				}
			}
		}
		if err := ping(early); err != nil {
			t.Errorf("a connection from before: %v", err)
		}

		defer run(a)()
		defer run(b)()
		ours.issue(t, filepath.Dir(short.Cert), agentName, 24*time.Hour)
		time.Sleep(3 * filewatch.Interval)
		renewed := connect(b, a)
		defer renewed.close()
		if renewed.dialErr != nil || a.ExpiresSoon() {
			t.Errorf("after the renewal: %v, soon: %v", renewed.dialErr, a.ExpiresSoon())
		}

		// The authority is replaced. For a while, both are trusted.
		for _, c := range []Config{short, long} {
			write(t, c.CA, ours.pem()+next.pem())
		}
		time.Sleep(3 * filewatch.Interval)
		for _, c := range []Config{short, long} {
			next.issue(t, filepath.Dir(c.Cert), agentName, 24*time.Hour)
			write(t, c.CA, ours.pem()+next.pem())
		}
		time.Sleep(3 * filewatch.Interval)
		if err := ping(renewed); err != nil {
			t.Errorf("while both authorities are trusted: %v", err)
		}
		for _, c := range []Config{short, long} {
			write(t, c.CA, next.pem())
		}
		time.Sleep(3 * filewatch.Interval)
		if err := ping(renewed); err == nil {
			t.Error("the connection outlives the authority that vouched for it")
		}
	})
}

// Many authorities renew their own certificate and keep its key. Then the certificates of
// agents are older than that of the authority, and still valid.
func TestTheAuthorityRenewsItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := newAuthority(t)
		old := ours.with(t, agentName, 100*24*time.Hour)
		a, b := open(t, old), open(t, old)
		early := connect(a, b)
		defer early.close()
		time.Sleep(24 * time.Hour)
		defer run(a)()
		defer run(b)()
		ours.renew(t)
		write(t, old.CA, ours.pem())
		time.Sleep(3 * filewatch.Interval)
		if err := ping(early); err != nil {
			t.Errorf("a connection from before: %v", err)
		}
		restarted, err := Open(old)
		if err != nil {
			t.Fatalf("after a restart: %v", err)
		}
		c := connect(restarted, a)
		defer c.close()
		if c.dialErr != nil {
			t.Error(c.dialErr)
		}
	})
}

// The PEM decoder silently skips a block that follows a byte order mark.
func TestFirstAuthorityCountsAfterAByteOrderMark(t *testing.T) {
	first, second := newAuthority(t), newAuthority(t)
	cfg := second.with(t, "agents.example", time.Hour)
	write(t, cfg.CA, "\ufeff"+first.pem()+second.pem())
	peer := first.with(t, "agents.example", time.Hour)
	write(t, peer.CA, first.pem()+second.pem())
	c := connect(open(t, cfg), open(t, peer))
	defer c.close()
	if c.dialErr != nil {
		t.Error(c.dialErr)
	}
}
