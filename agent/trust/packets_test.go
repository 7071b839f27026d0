package trust

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"testing"
)

func keysOf(t testing.TB, numbers ...byte) []clusterKey {
	t.Helper()
	var file string
	for _, n := range numbers {
		file += line(n) + "\n"
	}
	if file == "" {
		return nil
	}
	keys, err := parse(file)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestPacketsOpenWithACommonKey(t *testing.T) {
	content := []byte("a host has left")
	for _, test := range []struct {
		sender, receiver []byte
		opens            bool
	}{
		{[]byte{1}, []byte{1}, true},
		{[]byte{1}, []byte{2}, false},
		{[]byte{1, 2}, []byte{2}, true},
		{[]byte{1, 2}, []byte{2, 3}, true},
		{[]byte{1}, []byte{3, 2, 1}, true},
		{[]byte{1, 2}, []byte{3, 4}, false},
		{[]byte{1, 2, 3, 4}, []byte{4}, true},
		{[]byte{1}, nil, false},
	} {
		packet := seal(keysOf(t, test.sender...), content)
		if bytes.Contains(packet, content[:4]) || len(packet) > len(content)+sealedMax {
			t.Errorf("%v: the packet is %q", test.sender, packet)
		}
		got, err := unseal(keysOf(t, test.receiver...), packet)
		if test.opens && (err != nil || !bytes.Equal(got, content)) || !test.opens && !errors.Is(err, ErrForeign) {
			t.Errorf("from %v to %v: got %q, %v", test.sender, test.receiver, got, err)
		}
	}
	if got := len(seal(keysOf(t, 1, 2, 3, 4), content)) - len(content); got != sealedMax {
		t.Errorf("four keys add %d bytes, and not %d", got, sealedMax)
	}
}

// Agents of later versions must be able to open what this version seals.
func TestTheFormOfPacketsNeverChanges(t *testing.T) {
	packet, err := base64.StdEncoding.DecodeString("yAHS+5Fq6PRjHRQBeSQTPJUuWkutXA99Efn/5s2mo2cUmxfku6pwrveeXTnDYIXuJSqxKG3R8bDE9XPh+4JeXJqiKrrkmRkxFqvwMXAvUjYeujsxdwB2PpZfj51mZikMdaTYkw==")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := unseal(keysOf(t, 1), packet); err != nil || string(got) != "packet" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestADamagedPacketDoesNotOpen(t *testing.T) {
	keys := keysOf(t, 1)
	packet := seal(keys, []byte("x"))
	for i := range packet {
		damaged := slices.Clone(packet)
		damaged[i] ^= 1
		if got, err := unseal(keys, damaged); err == nil {
			t.Errorf("byte %d: got %q", i, got)
		}
		if got, err := unseal(keys, packet[:i]); err == nil {
			t.Errorf("the first %d bytes: got %q", i, got)
		}
	}
}

// A key leaks, and a new one takes its place. During the rotation packets are sealed with
// both. The thief must not be able to turn one of them into a packet that agents with only
// the new key accept.
func TestALeakedKeySealsNothingForTheOtherKeys(t *testing.T) {
	leaked, fresh := keysOf(t, 1), keysOf(t, 2)
	packet := seal(keysOf(t, 1, 2), []byte("true"))

	salt, entries := packet[2:headerBytes], packet[headerBytes:headerBytes+2*entryBytes]
	sealed := packet[headerBytes+2*entryBytes:]
	secret, err := leaked[0].openSecret(salt, entries[idBytes:entryBytes], sealed)
	if err != nil {
		t.Fatal(err)
	}
	forged := append(slices.Clone(packet[:headerBytes+2*entryBytes]), aead(secret).Seal(nil, zeroNonce, []byte("lies"), nil)...)
	if got, err := unseal(fresh, forged); err == nil {
		t.Errorf("an agent with only the new key accepts %q from the thief", got)
	}
	if got, err := unseal(fresh, packet); err != nil || string(got) != "true" {
		t.Errorf("the true packet: %q, %v", got, err)
	}
}

func TestPlaintextPackets(t *testing.T) {
	plain := []byte{3, 1, 2}
	for _, test := range []struct {
		name string
		g    *Guard
		ok   bool
	}{
		{"no key", open(t, Config{Plaintext: true}), true},
		{"a key", open(t, Config{KeyFile: keyFile(t, 1)}), false},
		{"a key, plaintext allowed", open(t, Config{KeyFile: keyFile(t, 1), Plaintext: true}), true},
	} {
		if got, err := test.g.Unseal(plain); (err == nil) != test.ok || err != nil && !errors.Is(err, ErrForeign) || test.ok && !bytes.Equal(got, plain) {
			t.Errorf("%s: got %v, %v", test.name, got, err)
		}
	}
	g := open(t, Config{Plaintext: true})
	if got := g.Seal(plain); !bytes.Equal(got, plain) || g.Sealed() != 0 {
		t.Errorf("without a key: %v, %d", got, g.Sealed())
	}
}

// FuzzUnseal: no packet without a key's seal is accepted, and none makes Unseal panic.
func FuzzUnseal(f *testing.F) {
	g := open(f, Config{KeyFile: keyFile(f, 1, 2)})
	f.Add([]byte{})
	f.Add([]byte{packetSealed, 4})
	f.Add(seal(keysOf(f, 3, 4), []byte("content")))
	truth := seal(keysOf(f, 1), []byte("content"))
	f.Add(truth[:len(truth)-tagBytes]) // the fuzzer does not guess the rest
	f.Fuzz(func(t *testing.T, packet []byte) {
		if got, err := g.Unseal(packet); err == nil {
			t.Errorf("%q was accepted as %q", packet, got)
		}
	})
}

func BenchmarkSeal(b *testing.B) {
	keys, content := keysOf(b, 1, 2), make([]byte, 1000)
	for b.Loop() {
		if _, err := unseal(keys, seal(keys, content)); err != nil {
			b.Fatal(err)
		}
	}
}
