package trust

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
)

// line returns the line of a key that is the same in every run.
func line(n byte) string {
	l, err := NewLine(bytes.NewReader(bytes.Repeat([]byte{n}, secretBytes)))
	if err != nil {
		panic(err)
	}
	return l
}

// id returns the id of that key.
func id(n byte) string {
	keys, err := parse(line(n))
	if err != nil {
		panic(err)
	}
	return keys[0].id
}

func TestKeyFile(t *testing.T) {
	a, b, c, d, e := line(1), line(2), line(3), line(4), line(5)
	wrongLetter := a[:20] + "x" + a[21:]
	swapped := b[:22] + b[23:24] + b[22:23] + b[24:]
	if swapped == b {
		t.Fatal("the letters are the same")
	}
	for _, test := range []struct {
		name, file string
		want       []string // the ids
		fails      string
	}{
		{"one key", a, []string{id(1)}, ""},
		{"with a line break", a + "\n", []string{id(1)}, ""},
		{"two keys, in this order", b + "\n" + a + "\n", []string{id(2), id(1)}, ""},
		{"from Windows", "\ufeff" + a + "\r\n\r\n" + b + "\r\n", []string{id(1), id(2)}, ""},
		{"comments, spaces, empty lines", "# ours\n\n  " + a + "  # 2026\n\t\n#" + b + "\n", []string{id(1)}, ""},
		{"four keys", a + "\n" + b + "\n" + c + "\n" + d, []string{id(1), id(2), id(3), id(4)}, ""},
		{"five keys", "#\n" + a + "\n" + b + "\n" + c + "\n" + d + "\n" + e, nil, "line 6 is one key too many"},
		{"empty", "", nil, "the file has no key"},
		{"only comments", "# " + a, nil, "the file has no key"},
		{"the same key twice", a + "\n" + b + "\n" + a, nil, "line 3 repeats line 1"},
		{"half written", a + "\n" + b[:30], nil, "line 2 has 30 characters, but a key has 53"},
		{"too long", a + "AAAA", nil, "line 1 has 57 characters"},
		{"a wrong letter", b + "\n" + wrongLetter, nil, "line 2 has a typing error"},
		{"two letters that changed places", swapped, nil, "line 1 has a typing error"},
		{"a letter that no key has", a[:20] + "=" + a[21:], nil, "line 1 has a typing error"},
		{"something else", a + "\nsecret", nil, "line 2 is not a key"},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(a+"\r\n", ""), "\x00") + "\x00", []string{id(1)}, ""},
		{"damaged UTF-16", "\xff\xfer\x00l", nil, "line 1 is not UTF-8"},
		{"UTF-32", "r\x00\x00\x00", nil, "line 1 is not UTF-8"},
		{"another format", "rlk2" + a[4:], nil, "line 1 is not a key"},
	} {
		t.Run(test.name, func(t *testing.T) {
			keys, err := parse(test.file)
			if test.fails == "" {
				if err != nil || !slices.Equal(idsOf(keys), test.want) {
					t.Errorf("got %v, %v; want %v", idsOf(keys), err, test.want)
				}
				return
			}
			if err == nil || !strings.HasPrefix(err.Error(), test.fails) {
				t.Fatalf("got %v, want %s", err, test.fails)
			}
			showsNothingOf(t, err.Error(), test.file)
		})
	}
}

// showsNothingOf fails if text has six characters of a key in the file.
func showsNothingOf(t *testing.T, text, file string) {
	t.Helper()
	for _, word := range strings.Fields(file) {
		secret, isKey := strings.CutPrefix(word, prefix)
		for i := 0; isKey && i+6 <= len(secret); i++ {
			if strings.Contains(text, secret[i:i+6]) {
				t.Fatalf("%q shows a part of a key", text)
			}
		}
	}
}

// Agents of two versions have a common key only if both derive the same from its line. These
// values were computed without this package.
func TestWhatAKeyBecomesNeverChanges(t *testing.T) {
	k := keysOf(t, 1)[0]
	got := []string{line(1), k.id, hex.EncodeToString(k.credential.own.PrivateKey.(ed25519.PrivateKey).Seed()), hex.EncodeToString(k.packets)}
	want := []string{
		"rlk1:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQFiMZ_M", "ffe6cda6",
		"f96e721ab196117df2a023158df4e92386fe644f7a20c17d23e75fc0d0823899",
		"64b7e6edbef55238a0b6038b3634d22ad6b5397ed48748db07eb6e0fc9d83a4c",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestNewLine(t *testing.T) {
	if _, err := NewLine(bytes.NewReader(make([]byte, secretBytes-1))); err == nil {
		t.Error("a key was made from too few random bytes")
	}
}

// Whatever a file contains, parse neither panics nor shows a part of it, and the keys that it
// accepts can be used.
func FuzzKeyFile(f *testing.F) {
	f.Add(line(1) + "\r\n# old\n" + line(2)) // a word that errors use could be spliced into a key
	f.Add(line(1)[:40])
	f.Fuzz(func(t *testing.T, file string) {
		keys, err := parse(file)
		if err != nil {
			showsNothingOf(t, err.Error(), file)
			return
		}
		if len(keys) == 0 || len(keys) > keysMax {
			t.Fatalf("%d keys", len(keys))
		}
		if got, err := unseal(keys, seal(keys, []byte("x"))); err != nil || string(got) != "x" {
			t.Fatalf("%q, %v", got, err)
		}
	})
}
