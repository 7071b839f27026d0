package trust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/raftlock/raftlock/internal/filewatch"
	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/throttle"
	"github.com/raftlock/raftlock/internal/typed"
)

// Config says which agents are accepted. The comments name the flags of raftlock-sidecar.
type Config struct {
	// KeyFile (--key-file) is the path of the key file. If it is empty and Plaintext is not set,
	// the agent accepts nobody, and connects to nobody.
	KeyFile string
	// Plaintext also accepts agents without a key (--insecure-plaintext without
	// --require-key).
	Plaintext bool
	// Cert, CertKey and CA (--tls-cert, --tls-key, --tls-ca) are the paths of PEM files.
	// PeerName (--tls-peer-name) is a DNS name or URI that every agent's certificate has.
	Cert, CertKey, CA, PeerName string
	// AcceptKey (--tls-accept-key) also accepts agents that have a key but no certificate.
	AcceptKey bool
	// Log may be nil.
	Log *slog.Logger
}

// missing returns an error for each missing flag, if any certificate flag is set.
func (c *Config) missing() (missing []error) {
	if c.Cert == "" && c.CertKey == "" && c.CA == "" && c.PeerName == "" && !c.AcceptKey {
		return nil
	}
	for _, needed := range []struct{ flag, value string }{
		{"--key-file", c.KeyFile}, {"--tls-cert", c.Cert}, {"--tls-key", c.CertKey}, {"--tls-ca", c.CA}, {"--tls-peer-name", c.PeerName},
	} {
		if needed.value == "" {
			missing = append(missing, typed.Flagf(needed.flag, "is missing: certificates need --key-file, --tls-cert, --tls-key, --tls-ca and --tls-peer-name"))
		}
	}
	return missing
}

// Guard secures the connections and the gossip packets of one agent.
type Guard struct {
	config Config
	log    *slog.Logger
	// plaintext is set if agents without a key are accepted.
	plaintext bool
	// keyFile and certificateFiles are the contents that Open has read.
	keyFile, certificateFiles []string
	// refusals has the recently logged refusals, so that they are not logged again.
	refusals throttle.Lines
	// largeProofs has the incoming handshakes that have exceeded smallProofMax.
	largeProofs *handshakelimit.Conns

	mu          sync.Mutex // guards the rest
	keys        []clusterKey
	certificate *credential // nil: this agent has none
	changed     chan struct{}
	connections map[*provedConn]struct{}
	// failedDials has the results of DialProblem, by address.
	failedDials map[string]string
	shortage    error // see Shortage
	// keysErr and certificateErr say why the newest files were not loaded.
	keysErr, certificateErr error
}

// Open reads the files. Its error has one line for each problem, beginning with the flag to fix.
func Open(c Config) (*Guard, error) {
	g := &Guard{config: c, log: c.Log, plaintext: c.Plaintext, changed: make(chan struct{}), connections: map[*provedConn]struct{}{}}
	g.failedDials = map[string]string{}
	g.refusals.Interval = refusalLogInterval
	g.largeProofs = handshakelimit.New(largeProofsMax)
	g.log = cmp.Or(g.log, slog.New(slog.DiscardHandler))
	mistakes := c.missing()
	var err error
	if c.KeyFile != "" {
		g.keyFile, err = filewatch.Read(c.KeyFile)
		mistakes = append(mistakes, g.loadKeys(g.keyFile, err))
	}
	if c.Cert != "" && c.CertKey != "" && c.CA != "" {
		g.certificateFiles, err = filewatch.Read(c.Cert, c.CertKey, c.CA)
		mistakes = append(mistakes, g.loadCertificate(g.certificateFiles, err))
	}
	if err := errors.Join(mistakes...); err != nil {
		return nil, err
	}
	return g, nil
}

// Run reads the files again when they change, until ctx ends. Then it returns nil. If a file is
// unreadable or invalid, Run logs the error and keeps the previous keys.
func (g *Guard) Run(ctx context.Context) error {
	reload := func(load func([]string, error) error, warnings func() []error, failure *error) func([]string, error) {
		return func(contents []string, err error) {
			logWarnings(g.log, warnings())
			if err = load(contents, err); err != nil {
				g.log.Error("cannot reload the key file or certificates: keeping the previous ones", key.Error, err)
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			*failure = err
		}
	}
	var running sync.WaitGroup
	if g.keyFile != nil {
		changed := reload(g.loadKeys, g.config.keyWarnings, &g.keysErr)
		running.Go(func() { filewatch.Run(ctx, g.keyFile, changed, g.config.KeyFile) })
	}
	if g.certificateFiles != nil {
		changed := reload(g.loadCertificate, g.config.certificateWarnings, &g.certificateErr)
		running.Go(func() { filewatch.Run(ctx, g.certificateFiles, changed, g.config.Cert, g.config.CertKey, g.config.CA) })
	}
	<-ctx.Done()
	running.Wait()
	return nil
}

// ReloadErrors returns why Run could not load the newest key file, and the newest certificate files. Open would fail
// with the same errors.
func (g *Guard) ReloadErrors() (keys, certificate error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.keysErr, g.certificateErr
}

// loadKeys applies the key file's contents. If err is not nil or the contents are invalid, it changes
// nothing.
func (g *Guard) loadKeys(contents []string, err error) error {
	if errors.Is(err, fs.ErrPermission) { // easy to miss, because root can read the file
		return typed.About("--key-file", fmt.Errorf("--key-file: %w: let the agent's user read it (user id %d)", err, os.Geteuid()))
	}
	if err != nil {
		return typed.About("--key-file", fmt.Errorf("--key-file: %w", err))
	}
	keys, err := parse(contents[0])
	if err != nil {
		return typed.Flagf("--key-file", "%s: %w", g.config.KeyFile, err)
	}
	g.mu.Lock()
	before, now := idsOf(g.keys), idsOf(keys)
	g.keys = keys
	if !slices.Equal(before, now) {
		close(g.changed)
		g.changed = make(chan struct{})
	}
	g.mu.Unlock()
	g.log.Info("read the key file", "keys", now, "before", before)
	g.closeUnaccepted()
	return nil
}

// loadCertificate applies the contents of the certificate, private key and CA files. On an error it
// changes nothing.
func (g *Guard) loadCertificate(contents []string, err error) error {
	if err != nil {
		return typed.About("--tls-cert", fmt.Errorf("--tls-cert, --tls-key or --tls-ca: %w", err))
	}
	certificate, err := certificateCredential(contents, g.config)
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.certificate = certificate
	g.mu.Unlock()
	g.log.Info("read the certificate", "valid_from", certificate.own.Leaf.NotBefore, "valid_until", certificate.own.Leaf.NotAfter)
	g.closeUnaccepted()
	return nil
}

// credentials returns the accepted credentials in order of preference: the certificate, then the
// keys from the last line of the file to the first.
func (g *Guard) credentials() []credential {
	g.mu.Lock()
	defer g.mu.Unlock()
	var accepted []credential
	if g.certificate != nil {
		accepted = append(accepted, *g.certificate)
	}
	if g.certificate == nil || g.config.AcceptKey {
		for _, k := range slices.Backward(g.keys) {
			accepted = append(accepted, k.credential)
		}
	}
	return accepted
}

func (g *Guard) currentKeys() []clusterKey {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.keys
}

// Keys returns the ids of the keys, in the order of the file.
func (g *Guard) Keys() []string { return idsOf(g.currentKeys()) }

// Changed returns a channel that is closed when Keys changes. To miss no change, call
// Changed before Keys.
func (g *Guard) Changed() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}
