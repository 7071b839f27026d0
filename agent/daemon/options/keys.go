package options

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/typed"
)

// Trust returns the options for authenticating other agents.
func (o Options) Trust() trust.Config {
	return trust.Config{
		KeyFile: o.KeyFile, Plaintext: o.InsecurePlaintext && !o.RequireKey,
		Cert: o.TLSCert, CertKey: o.TLSKey, CA: o.TLSCA, PeerName: o.TLSPeerName, AcceptKey: o.TLSAcceptKey,
		Log: o.Log,
	}
}

// whyKeyIsNeeded names a setting that only makes sense with other agents, or returns nil.
func (o Options) whyKeyIsNeeded() error {
	switch bind, err := o.Addresses().Resolve(); {
	case errors.Is(err, address.ErrNoMatch) || err == nil && !bind.IsLoopback():
		return typed.Flagf("--bind", "%s can be reached by others", o.Bind)
	case len(o.Join) > 0:
		return typed.Flagf("--join", "names other agents")
	case o.Expect > 1:
		return typed.Flagf("--expect", "%d waits for other agents", o.Expect)
	}
	return nil
}

// validateKeys checks that the key file and the certificates can be loaded.
func (o Options) validateKeys() error {
	var missing error
	switch why := o.whyKeyIsNeeded(); {
	case o.KeyFile != "":
	case o.RequireKey:
		missing = typed.Flagf("--require-key", "needs --key-file: an agent without a key cannot require one from its peers")
	case why != nil && !o.InsecurePlaintext:
		missing = fmt.Errorf("%w, so the agents need a key: make one with \"(umask 077; set -o noclobber; raftlock-sidecar key new > cluster.key)\", "+
			"copy this file to every host, and name it with --key-file. Or trust everybody who reaches the ports, with --insecure-plaintext. "+
			"A single agent on loopback needs no key: give it --expect 1 and no --join, or try it out with --dev", why)
	}
	c := o.Trust()
	c.Log = slog.New(slog.DiscardHandler) // a start logs the same lines later
	_, err := trust.Open(c)
	return errors.Join(missing, err)
}
