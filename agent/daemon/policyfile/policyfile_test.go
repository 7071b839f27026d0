package policyfile

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/filewatch"
)

// The file is followed while the agent runs. A wrong edit changes nothing, and the log says
// what to mend.
func TestPolicyFileIsFollowed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	write(t, path, "rules:\n- who: user:7\n  may: [take]\n")
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		r, err := Open(path, slog.New(slog.NewTextHandler(&text, nil)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = r.Run(ctx) })
		defer running.Wait()
		defer stop()
		for _, step := range []struct{ file, may, says string }{
			{"rules:\n- who: user:8\n  may: [take]\n", "8", "reloaded the policy"},
			{"rules:\n- whom: user:9\n  may: [taek]\n", "8", path + `:2: unknown key`},
			{"rules:\n- who: anyone\n  may: [take]\n- who: user:8\n  may: []\n", "8", "and line 2 allows take"},
			{"", "8", "there are no rules"},
			{"rules:\n- who: user:9\n  may: [take]\n- who: anyone\n  may: []\n- who: user:8\n  may: [take]\n", "9", path + ":6: this rule never decides anything"},
		} {
			text.Reset()
			write(t, path, step.file)
			time.Sleep(3 * filewatch.Interval)
			synctest.Wait()
			for uid, name := range map[uint32]string{7: "7", 8: "8", 9: "9"} {
				if why := refusal(r, uid); (why == "") != (name == step.may) {
					t.Errorf("after %q: user %s: %q", step.file, name, why)
				}
			}
			if !strings.Contains(strings.ReplaceAll(text.String(), `\"`, `"`), step.says) {
				t.Errorf("after %q, the log has no %q: %s", step.file, step.says, &text)
			}
		}
		want := "user 8 may not take x: " + path + ":4 refuses it"
		if got := refusal(r, 8); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// The lookup of users is repeated for ever, and the search for mistakes is slow in a large policy.
func TestPolicyIsSearchedForMistakesOnlyAfterAChange(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	write(t, path, "rules:\n- {who: user:root, may: read}\n- {who: user:0, may: take}\n")
	var text bytes.Buffer
	r, err := Open(path, slog.New(slog.NewTextHandler(&text, nil)))
	if err != nil {
		t.Fatal(err)
	}
	r.logged = nil // so that a search shows in the log
	if err := r.use(t.Context(), nil); err != nil || text.Len() > 0 {
		t.Errorf("nothing has changed, but the log says: %s", &text)
	}
	r.ids = nil
	if err := r.use(t.Context(), nil); err != nil || !strings.Contains(text.String(), "never decides anything") {
		t.Errorf("a user's id has changed, and the log says: %q", &text)
	}
}

// A name means the user who has it now. If the host's directory is out of order, what it said
// before counts.
func TestUsersOfAPolicy(t *testing.T) {
	dir := t.TempDir()
	answers := filepath.Join(dir, "answers")
	write(t, answers, "")
	// getent fails with status 2 both for a deleted user and while LDAP is out of order.
	write(t, filepath.Join(dir, "getent"), "#!/bin/sh\ngrep -m1 -E \"^$2:|^[a-z0-9-]*:x:$2:\" "+answers+" || exit 2\n")
	if err := os.Chmod(filepath.Join(dir, "getent"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	path := filepath.Join(dir, "policy.yaml")
	write(t, path, "rules:\n- who: user:bank-of-ldap\n  may: [take]\n")
	r, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name, answers string
		may           bool
	}{
		{"it does not exist", "", false},
		{"it was made", "bank-of-ldap:x:70001:\n", true},
		{"the directory is out of order", "", true},
		{"it is back", "bank-of-ldap:x:70001:\n", true},
		{"it got another number", "bank-of-ldap:x:70002:\n", false},
		{"it has the first one again", "bank-of-ldap:x:70001:\n", true},
		{"it was renamed", "bank-two:x:70001:\n", false},
		{"the directory is out of order again", "", false},
	} {
		write(t, answers, step.answers)
		_ = r.use(t.Context(), nil)
		if why := refusal(r, 70001); (why == "") != step.may {
			t.Errorf("%s: %q", step.name, why)
		}
	}
	write(t, filepath.Join(dir, "getent"), "#!/bin/sh\nexit 2\n")
	t.Setenv("PATH", t.TempDir()) // there is no getent
	r.ids = nil
	_ = r.use(t.Context(), nil)
	if why := refusal(r, 70001); !strings.Contains(why, "the lookup of user:bank-of-ldap failed") {
		t.Error(why)
	}
	if r.pause() != namesRetry {
		t.Error("it is not asked again soon")
	}
}

func TestPolicyErrorsQuoteNoSecret(t *testing.T) {
	key, err := trust.NewLine(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for _, pasted := range []string{strings.TrimSpace(key[strings.Index(key, "rlk1:"):]), "rlt_" + rand.Text()} {
		_, err := parsePolicy("policy.yaml", []string{"rules: [{who: " + pasted + ", may: [take]}]"}, nil)
		if err == nil || !strings.Contains(err.Error(), pasted[:4]) || strings.Contains(err.Error(), pasted[5:15]) {
			t.Errorf("got %v", err)
		}
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// refusal returns why a user may not take the lock x, or "".
func refusal(f *File, uid uint32) string {
	if d := f.Current().Decide(policy.Caller{UID: uid}, policy.Take, "x"); !d.Allowed {
		return d.String()
	}
	return ""
}
