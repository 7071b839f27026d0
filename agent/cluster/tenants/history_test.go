package tenants

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"
)

type dataDir map[string][]byte

func (d dataDir) Load(name string) ([]byte, error)    { return d[name], nil }
func (d dataDir) Save(name string, data []byte) error { d[name] = data; return nil }

func TestAChangedFirstPrefixIsReportedAcrossRestarts(t *testing.T) {
	dir, now := dataDir{historyFile: []byte("damaged")}, time.Unix(1e9, 0)
	for _, step := range []struct {
		after       time.Duration
		entry, want string
	}{
		{0, "shop: {kubernetes-namespace: web}", ""},
		{0, "shop: {kubernetes-namespace: web, locks: [shop/, both/]}", ""},
		{0, "shop: {locks: [both/, shop/]}", `(shop from "shop/" to "both/")`},
		{0, "shop: {locks: all}", `(shop from "shop/" to "")`},
		{0, "shop: {kubernetes-namespace: web}", ""},
		{0, "store: {kubernetes-namespace: web}", `(store from "shop/" to "store/")`},
		{changeReportedFor - time.Second, "store: {kubernetes-namespace: web}", `(store from "shop/" to "store/")`},
		{time.Second, "store: {kubernetes-namespace: web}", ""},
		{0, "bank: {}", ""},
		{time.Hour, "store: {locks: [both/, store/]}", `(store from "store/" to "both/")`},
	} {
		now = now.Add(step.after)
		r := NewRegistry(Config{Store: dir, Wall: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
		if err := r.Load("tenants: {" + step.entry + "}"); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, p := range r.Report(nil).Problems {
			if p.Kind == string(ProblemPrefix) {
				got = p.Text
			}
		}
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%s: the problem is %q, want %q", step.entry, got, step.want)
		}
	}
}

type unreadDir struct{ dataDir }

func (unreadDir) Load(string) ([]byte, error) { return nil, syscall.EIO }

func TestAnUnreadHistoryIsKept(t *testing.T) {
	dir := dataDir{historyFile: []byte("{}")}
	r := NewRegistry(Config{Store: unreadDir{dir}, Wall: time.Now, Log: slog.New(slog.DiscardHandler)})
	if err := r.Load("tenants: {shop: {}}"); err != nil {
		t.Fatal(err)
	}
	if got := string(dir[historyFile]); got != "{}" {
		t.Errorf("the history is %s, want it unchanged", got)
	}
}
