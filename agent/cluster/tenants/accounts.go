package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// keysFile is the file in the data directory that has the last signing keys.
	keysFile = "service-account-keys.json"
	// refreshEvery is how often the keys are fetched, and fetchPause the least time between two fetches.
	refreshEvery = 10 * time.Minute
	fetchPause   = 10 * time.Second
	// fetchTimeout limits one fetch. The API server may have a DNS name, and then each dead name server
	// adds 5 s to both requests.
	fetchTimeout = 30 * time.Second
	// fetchWait is how long a token with an unknown key waits for a fetch.
	fetchWait = 2 * time.Second
	// clockSkew is how far the API server's clock may be ahead.
	clockSkew = 5 * time.Minute
	// formerIssuerFor is how long an issuer stays valid after the API server has named another. kubelet
	// replaces each token within a day.
	formerIssuerFor = 48 * time.Hour
)

// algorithms are those with which Kubernetes signs tokens.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.ES384, jose.ES512}

// AccountsConfig is what NewAccounts needs. All fields are required.
type AccountsConfig struct {
	// Audience is the audience that tokens must have.
	Audience string
	// Get returns a document of the Kubernetes API server.
	Get   func(ctx context.Context, path string) ([]byte, error)
	Store Store
	Log   *slog.Logger
}

// Store is the agent's data directory.
type Store interface {
	Load(name string) ([]byte, error)
	Save(name string, data []byte) error
}

// Accounts checks the tokens of Kubernetes ServiceAccounts. It needs the API server only to learn new
// keys: after an election, all sidecars have to log in within one TTL.
type Accounts struct {
	cfg    AccountsConfig
	wanted chan struct{} // capacity 1: a token had an unknown key or issuer

	mu      sync.Mutex // guards the rest
	signer  signer
	failure error         // of the last fetch
	fetched chan struct{} // closed and replaced after each fetch
}

// signer is the API server that issues tokens.
type signer struct {
	Issuer string `json:"issuer"`
	jose.JSONWebKeySet
	// Former says until when each earlier issuer stays valid. The API server names only its newest one,
	// while running pods keep their tokens.
	Former map[string]time.Time `json:"former_issuers,omitempty"`
}

// issues reports whether the API server's tokens may have this issuer.
func (s signer) issues(issuer string, now time.Time) bool {
	return issuer == s.Issuer || now.Before(s.Former[issuer])
}

// formerIssuers returns the issuers that stay valid once the API server names next.
func (s signer) formerIssuers(next string, now time.Time) map[string]time.Time {
	former := map[string]time.Time{}
	for issuer, until := range s.Former {
		if now.Before(until) {
			former[issuer] = until
		}
	}
	if s.Issuer != "" && s.Issuer != next {
		former[s.Issuer] = now.Add(formerIssuerFor)
	}
	return former
}

// NewAccounts makes an Accounts with the stored keys, if there are any.
func NewAccounts(cfg AccountsConfig) *Accounts {
	a := &Accounts{cfg: cfg, wanted: make(chan struct{}, 1), fetched: make(chan struct{})}
	var stored signer
	if data, err := cfg.Store.Load(keysFile); err == nil && json.Unmarshal(data, &stored) == nil {
		a.signer = stored
	}
	return a
}

// Run keeps the keys up to date until ctx ends. Then it returns nil.
func (a *Accounts) Run(ctx context.Context) error {
	for {
		err := a.refresh(ctx)
		if !sleep.For(ctx, fetchPause) {
			return nil
		}
		if err == nil {
			select {
			case <-time.After(refreshEvery - fetchPause):
			case <-a.wanted:
			case <-ctx.Done():
				return nil
			}
		}
	}
}

func (a *Accounts) refresh(ctx context.Context) error {
	s, err := a.fetch(ctx)
	a.mu.Lock()
	if err == nil {
		s.Former = a.signer.formerIssuers(s.Issuer, time.Now())
		a.signer = s
	}
	failedBefore := a.failure != nil
	a.failure = err
	close(a.fetched)
	a.fetched = make(chan struct{})
	a.mu.Unlock()
	if err == nil {
		data, _ := json.Marshal(s) // it was decoded from JSON
		err = a.cfg.Store.Save(keysFile, data)
	}
	if err != nil && !failedBefore && ctx.Err() == nil {
		a.cfg.Log.Warn("cannot update the keys of ServiceAccount tokens", key.Error, err)
	}
	return err
}

// fetch ignores the jwks_uri in the first document: on some hosted clusters, pods cannot reach it.
func (a *Accounts) fetch(ctx context.Context) (s signer, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	for _, path := range []string{"/.well-known/openid-configuration", "/openid/v1/jwks"} {
		data, err := a.cfg.Get(ctx, path)
		if err == nil {
			err = json.Unmarshal(data, &s)
		}
		if err != nil {
			return s, fmt.Errorf("get %s from the Kubernetes API server: %w", path, err)
		}
	}
	if s.Issuer == "" || len(s.Keys) == 0 {
		return s, errors.New("the Kubernetes API server names no issuer, or no key")
	}
	return s, nil
}

// lastFailure says why the keys may be out of date, or returns nil. a may be nil.
func (a *Accounts) lastFailure() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.failure
}

// signerThat returns the signer. If that does not fit a token, it first waits a moment for a fetch.
func (a *Accounts) signerThat(ctx context.Context, fits func(signer) bool) signer {
	a.mu.Lock()
	s, fetched := a.signer, a.fetched
	a.mu.Unlock()
	if fits(s) {
		return s
	}
	sleep.Wake(a.wanted)
	select {
	case <-fetched:
	case <-time.After(fetchWait):
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.signer
}

type claims struct {
	jwt.Claims
	Kubernetes struct {
		Namespace           string
		Pod, ServiceAccount struct{ Name string }
	} `json:"kubernetes.io"`
}

// check returns the namespace of a valid token, and its Login without a tenant.
func (a *Accounts) check(ctx context.Context, token string, now time.Time) (namespace string, _ Login, _ error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return "", Login{}, errors.New("it is not a ServiceAccount token")
	}
	keyID := signed.Signatures[0].Header.KeyID
	s := a.signerThat(ctx, func(s signer) bool { return len(s.Key(keyID)) > 0 })
	if len(s.Key(keyID)) == 0 {
		return "", Login{}, errors.New("the server does not know the key that signed it: it is from another Kubernetes cluster, or the server cannot reach the API server")
	}
	payload, err := signed.Verify(s.JSONWebKeySet)
	if err != nil {
		return "", Login{}, errors.New("its signature is wrong")
	}
	var c claims
	if json.Unmarshal(payload, &c) != nil || c.Expiry == nil {
		return "", Login{}, errors.New("it is not a projected ServiceAccount token")
	}
	s = a.signerThat(ctx, func(s signer) bool { return s.issues(c.Issuer, now) })
	switch {
	case !s.issues(c.Issuer, now):
		return "", Login{}, fmt.Errorf("its issuer is %q, want %q", c.Issuer, s.Issuer)
	case !c.Audience.Contains(a.cfg.Audience):
		return "", Login{}, fmt.Errorf("its audience is %q, want %q", []string(c.Audience), a.cfg.Audience)
	case !now.Before(c.Expiry.Time()):
		return "", Login{}, fmt.Errorf("it expired at %s", c.Expiry.Time().UTC().Format(time.RFC3339))
	case now.Add(clockSkew).Before(c.NotBefore.Time()):
		return "", Login{}, fmt.Errorf("it is valid only from %s: check the clocks", c.NotBefore.Time().UTC().Format(time.RFC3339))
	}
	k := c.Kubernetes
	return k.Namespace, Login{Pod: k.Pod.Name, Credential: "serviceaccount:" + k.ServiceAccount.Name, Expires: c.Expiry.Time()}, nil
}
