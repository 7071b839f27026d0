package raftlock

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

func somePass() (p Pass) {
	for i := range p.id {
		p.id[i] = byte(0xa0 + i)
	}
	for i := range p.secret {
		p.secret[i] = byte(0x40 + i)
	}
	return p
}

func TestPassIsPrintedWithoutItsSecret(t *testing.T) {
	p := somePass()
	var log strings.Builder
	slog.New(slog.NewTextHandler(&log, nil)).Info("x", "pass", p, "pointer", &p)
	slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "pass", p, "pointer", &p)
	text, err := json.Marshal(map[string]any{"pass": p})
	if err != nil {
		t.Fatal(err)
	}
	printed := []string{p.String(), log.String(), string(text)}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%X", "%d", "%o", "%c"} {
		printed = append(printed, fmt.Sprintf(verb, p), fmt.Sprintf(verb, &p), fmt.Sprintf(verb, []Pass{p}), fmt.Sprintf(verb, struct{ P Pass }{p}))
	}
	for _, text := range printed {
		for _, secret := range []string{hex.EncodeToString(p.secret[:4]), string(p.secret[:4]), "64 65 66", p.Encode()[30:]} {
			if strings.Contains(strings.ToLower(text), strings.ToLower(secret)) {
				t.Errorf("%q tells the secret", text)
			}
		}
	}
	if want := "pass of session " + p.Session(); p.String() != want {
		t.Errorf("%q, want %q", p, want)
	}
}

func TestPassEncodes(t *testing.T) {
	p := somePass()
	if got, err := ParsePass(" " + p.Encode() + "\n"); err != nil || got != p {
		t.Errorf("%v, %v", got, err)
	}
	word := p.Encode()
	for name, text := range map[string]string{
		"empty": "", "other form": "raftlock2" + word[9:], "short": word[:len(word)-1], "long": word + "A",
		"longer": word + "AAAA", "hex": hex.EncodeToString(p.secret[:]), "inner space": word[:20] + " " + word[20:],
		"loose bits": word[:len(word)-1] + "~",
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ParsePass(text)
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("%v", err)
			}
			if len(text) > 20 && strings.Contains(err.Error(), text[10:20]) {
				t.Errorf("%v repeats the text", err)
			}
		})
	}
}

func FuzzParsePass(f *testing.F) {
	whole := somePass().Encode()
	f.Add(whole)
	f.Add(whole[:20] + "\r\n" + whole[20:])
	unwrap := strings.NewReplacer("\r", "", "\n", "") // base64 may be wrapped over several lines
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParsePass(text)
		if err == nil && p.Encode() != unwrap.Replace(strings.TrimSpace(text)) {
			t.Errorf("%q became %q", text, p.Encode())
		}
	})
}

// keyStream reports the process key of each Open and Resume.
type keyStream struct {
	Stream
	keys chan<- []byte
}

func (st keyStream) Send(m *message) error {
	if m.GetOpen() != nil || m.GetResume() != nil {
		st.keys <- slices.Concat(m.GetOpen().GetProcessKey(), m.GetResume().GetProcessKey())
	}
	return st.Stream.Send(m)
}

func TestProcessKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, keys := newFake(t), make(chan []byte, 2)
		s := f.session(WithDialer(func(ctx context.Context) (Stream, error) {
			st, err := f.dial(ctx)
			return keyStream{st, keys}, err
		}))
		f.BreakStream()
		opened, resumed, pass := <-keys, <-keys, s.Pass()
		if len(opened) < 16 || !bytes.Equal(opened, resumed) {
			t.Errorf("opened with %q, resumed with %q", opened, resumed)
		}
		if bytes.Contains(slices.Concat(pass.id[:], pass.secret[:]), opened) {
			t.Error("whoever has the pass can resume the session")
		}
	})
}
