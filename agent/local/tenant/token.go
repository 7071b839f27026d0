package tenant

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
)

// tokenReadEvery is how soon the operator sees that a team has replaced its login token.
const tokenReadEvery = 5 * time.Second

// readToken returns the login token, and notes for the heartbeats which one it is.
func (s *Sidecar) readToken() (string, error) {
	token, err := s.cfg.Token()
	if err != nil {
		s.tokenInFile.Store(0)
		return "", err
	}
	s.tokenIsJWT.Store(strings.Count(token, ".") == 2)
	hash := sha256.Sum256([]byte(token))
	s.tokenInFile.Store(binary.BigEndian.Uint32(hash[:]))
	return token, nil
}

// unknownToken says that the servers would refuse the token that is now in the file, or returns nil. Only the leader
// can tell. It cannot for a ServiceAccount token, which is in no tenants file. use may be nil.
func (s *Sidecar) unknownToken(use *linkpb.TenantUse) *finding.Finding {
	if !use.GetTokenInFileUnknown() || s.tokenIsJWT.Load() {
		return nil
	}
	return finding.TenantToken.New(finding.Values{"file": s.cfg.TokenFile, "tenant": use.Name})
}

// followToken reads the login token until ctx ends. It has its own goroutine, so that a slow disk delays
// no heartbeat.
func (s *Sidecar) followToken(ctx context.Context) {
	for sleep.For(ctx, tokenReadEvery) {
		_, _ = s.readToken() // the next login reports the error
	}
}
