package gossip

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// expiredError is like the error of package trust for an expired certificate.
type expiredError struct{ foreign error }

func (expiredError) Error() string    { return "the certificate expired" }
func (e expiredError) Unwrap() error  { return e.foreign }
func (expiredError) OutsideValidity() {}

func TestAnExpiredCertificateIsNotBlamedOnAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, log := DefaultConfig(), new(journal)
		cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", 42, "10.0.0.1", "10.0.0.1:7950"
		cfg.Join, cfg.Log, cfg.ErrForeign = []string{"10.0.0.2"}, log.logger(), errors.New("another key")
		pool, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		go newJoiner(pool, func(string) error { return expiredError{cfg.ErrForeign} }).run(t.Context())
		time.Sleep(10 * time.Second)
		if got := finding.Sentence(pool.JoinProblem()); !strings.HasSuffix(got, "(the certificate expired)") {
			t.Errorf("got %q", got)
		}
		if log.count("level=WARN", "a certificate has expired") != 1 || log.count("does not belong") > 0 {
			t.Error("the log does not blame the certificate alone")
		}
		// It may still be another cluster, or this agent's own, so the agent must not start one.
		if found, _ := pool.ForeignTargets(); len(found) != 1 {
			t.Errorf("the foreign targets are %q", found)
		}
	})
}
