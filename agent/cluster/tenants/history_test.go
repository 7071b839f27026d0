package tenants

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

type dataDir map[string][]byte

func (d dataDir) Load(name string) ([]byte, error)    { return d[name], nil }
func (d dataDir) Save(name string, data []byte) error { d[name] = data; return nil }

func registryIn(dir Store) *Registry {
	return NewRegistry(Config{Path: "f", Store: dir, Wall: time.Now, Log: quiet})
}

func TestAChangedFirstPrefixNeedsAConfirmation(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		dir := dataDir{}
		r := registryIn(dir)
		for _, step := range []struct{ entry, refusal string }{
			{"shop: {kubernetes-namespace: web}", ""},
			{"shop: {kubernetes-namespace: web, locks: [shop/, both/]}", ""},
			{"shop: {locks: [both/]}", `f:1: the first prefix for the sidecars of shop changes from "shop/" to "both/", ` +
				`so one name could have two holders: undo that, or stop them and add confirm-first-prefix: "both/"`},
			{"shop: {locks: [both/]}", `from "shop/" to "both/"`}, // a refusal is not forgotten
			{"shop: {locks: all}", `from "shop/" to ""`},
			{"store: {kubernetes-namespace: web}", `store changes from "shop/" to "store/"`},
			{"store: {kubernetes-namespace: web, locks: [shop/]}", ""},
			{"bank: {}", ""},
			{"store: {}", `from "shop/" to "store/"`}, // it was removed in between
			{"store: {confirm-first-prefix: store/}", ""},
			{"store: {confirm-first-prefix: store/, locks: [both/, store/]}", `confirm-first-prefix is "store/", but the first prefix is "both/"`},
			{"store: {}", ""},
			{"store: {locks: [shop/]}", `from "store/" to "shop/"`},
			{`store: {locks: all, confirm-first-prefix: ""}`, ""},
		} {
			if restarts {
				r = registryIn(dir)
			}
			digest := r.Digest()
			err := r.Load("tenants: {" + step.entry + "}")
			if (err == nil) != (step.refusal == "") || !strings.Contains(fmt.Sprint(err), step.refusal) || err != nil && r.Digest() != digest {
				t.Errorf("restarts %t, %s: got %v, want %q", restarts, step.entry, err, step.refusal)
			}
		}
	}
}

func TestTheHistoryOfOlderReleasesCounts(t *testing.T) {
	r := registryIn(dataDir{historyFile: []byte(`{"shop":{"tenant":"shop","prefix":"both/","former":"shop/","changed_at":"2001-09-09T01:46:40Z"}}`)})
	if err := r.Load("tenants: {shop: {}}"); !errors.Is(err, ErrFirstPrefix) {
		t.Errorf("a change: %v", err)
	}
	if err := r.Load("tenants: {shop: {locks: [both/]}}"); err != nil {
		t.Errorf("no change: %v", err)
	}
}

type unreadDir struct{ dataDir }

func (unreadDir) Load(string) ([]byte, error) { return nil, syscall.EIO }

type fullDir struct{ dataDir }

func (fullDir) Save(string, []byte) error { return syscall.ENOSPC }

func TestFaultsOfTheHistory(t *testing.T) {
	for want, dir := range map[string]Store{
		syscall.EIO.Error(): unreadDir{dataDir{}},
		"is damaged":        dataDir{historyFile: []byte("{")},
		"<nil>":             fullDir{dataDir{}},
	} {
		if err := registryIn(dir).Load("tenants: {shop: {}}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestANewServerLearnsTheFirstPrefixes(t *testing.T) {
	const (
		original  = "tenants: {bank: {}, shop: {locks: [shop/, both/]}}"
		changed   = "tenants: {bank: {}, shop: {locks: [both/]}}"
		confirmed = "tenants: {bank: {}, shop: {locks: [both/, shop/], confirm-first-prefix: both/}}"
	)
	load := func(r *Registry, text string) *Registry {
		t.Helper()
		if err := r.Load(text); err != nil {
			t.Fatal(err)
		}
		return r
	}
	join := func(leader *Registry, dir dataDir, text string) *Registry {
		r := load(registryIn(dir), text)
		r.LearnFirstPrefixes(leader.FirstPrefixesFor(r.FirstPrefixesDigest()))
		return r
	}
	expect := func(when string, r *Registry, disputed bool) {
		t.Helper()
		for _, tenant := range r.Tenants() {
			login := Login{Tenant: tenant, registry: r}
			if got := login.PrefixDisputed(); got != (disputed && tenant.Name == "shop") {
				t.Errorf("%s: the prefix of %s is disputed: %t", when, tenant.Name, got)
			}
		}
		if problems := r.Report(nil).Problems; strings.Contains(fmt.Sprint(problems), "could not start again") != disputed {
			t.Errorf("%s: the problems are %v", when, problems)
		}
	}
	leader := load(registryIn(dataDir{}), original)
	same := join(leader, dataDir{}, original)
	expect("the same file", same, false)
	if leader.FirstPrefixesFor(same.FirstPrefixesDigest()) != nil || leader.FirstPrefixesFor("") != nil {
		t.Error("the prefixes go to an agent that does not need them")
	}
	expect("a confirmed change", join(leader, dataDir{}, confirmed), false)
	dir := dataDir{}
	second := join(leader, dir, changed)
	expect("a change", second, true)
	if err := registryIn(dir).Load(changed); !errors.Is(err, ErrFirstPrefix) {
		t.Errorf("a restart: %v", err)
	}
	third := join(second, dataDir{}, changed)
	expect("all old servers are replaced", third, true)
	expect("the change is undone", load(second, original), false)
	expect("the change is confirmed", load(third, confirmed), false)
}
