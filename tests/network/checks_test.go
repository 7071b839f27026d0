//go:build linux

package network

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// patience bounds each wait. It is long, because the machine may be busy.
const patience = 3 * time.Minute

var ttl = flag.Duration("ttl", time.Minute, "the TTL of all locks; the default allows for a busy machine")

// until repeats try until it succeeds.
func (h *host) until(what string, try func(context.Context) error) {
	t := h.lab.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	devagent.Until(t, patience, what+" on "+h.name, func() error { return try(ctx) })
}

// says waits until the status names a problem with this text, and returns all that it names.
func (h *host) says(text string) (problems string) {
	h.lab.t.Helper()
	h.until("a status with "+text, func(ctx context.Context) error {
		s := h.agent.Status(ctx)
		problems = strings.Join(slices.Concat(s.Outlook, s.Warnings, []string{s.Doing}), "\n")
		return contains(problems, text)
	})
	return problems
}

// answers waits until the agent's answer to a GET has all these texts.
func (h *host) answers(path string, texts ...string) {
	h.lab.t.Helper()
	h.until("an answer to "+path, func(context.Context) error {
		body, err := h.run("curl", "--silent", "--unix-socket", h.agent.Socket, "http://localhost"+path)
		for _, text := range texts {
			err = cmp.Or(err, contains(body, text))
		}
		return err
	})
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q lacks %q", text, part)
	}
	return nil
}

func (h *host) isHealthy() {
	h.lab.t.Helper()
	h.until("a healthy status", func(ctx context.Context) error {
		if s := h.agent.Status(ctx); !s.HasQuorum || len(s.Conditions) > 0 {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
}

// lock waits until this host grants a lock.
func (h *host) lock(name string, options ...raftlock.LockOption) (held *raftlock.Lock) {
	h.lab.t.Helper()
	h.until("a lock", func(ctx context.Context) error {
		session, err := h.agent.Client.Session(ctx, raftlock.WithTTL(*ttl))
		if err != nil {
			return err
		}
		h.lab.t.Cleanup(func() { _ = session.Close(ctx) }) // it also works with a context that has ended
		held, err = session.Lock(ctx, name, options...)
		return err
	})
	return held
}

// grants waits until this host has granted and released a lock.
func (h *host) grants() {
	h.lab.t.Helper()
	must(h.lab.t, h.lock("from-"+h.name).Unlock(h.lab.t.Context()))
}

// lead makes this host the leader.
func (h *host) lead() {
	h.lab.t.Helper()
	h.isHealthy()
	h.until("the leadership", func(ctx context.Context) error {
		out, _ := h.raftlock("admin", "transfer-leader", h.name) // the status decides
		if s := h.agent.Status(ctx); s.LeaderName != h.name || !s.HasQuorum {
			return fmt.Errorf("the leader is %q: %s", s.LeaderName, out)
		}
		return nil
	})
}

// leadsAndFollows checks that both hosts grant locks and are healthy, whichever of them leads.
func (h *host) leadsAndFollows(other *host) {
	h.lab.t.Helper()
	for _, leader := range []*host{h, other} {
		leader.lead()
		for _, x := range []*host{h, other} {
			x.grants()
			x.isHealthy()
		}
	}
}

// twoOfThree starts host2 and host3, which wait for a third voter to join them.
func (l *lab) twoOfThree() (host2, host3 *host) {
	host2, host3 = l.host(2), l.host(3)
	host2.start("--expect=3")
	host3.start("--expect=3", "--join", host2.address)
	return host2, host3
}
