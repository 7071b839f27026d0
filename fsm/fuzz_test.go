package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/raftlock/raftlock/fsm/command"
)

// FuzzApply verifies that no entry causes a panic or breaks an invariant, and that the
// state still answers the next command.
func FuzzApply(f *testing.F) {
	y := &story{s: New(), term: 1, names: map[ID]string{}}
	for _, line := range [][]string{
		{"open", "a"}, {"acquire", "a", "2", "L"}, {"acquire", "a", "3", "L"}, {"reconcile", "a", "4", "2:1", "3"},
		{"plain-acquire", "alice", "P"}, {"release", "a", "2", "1"}, {"end", "a"}, {"revoke", "L"}, {"version", "2"}, {"voters", "3"},
		{"page", "a", "2", "4", "2:1", "3"}, {"tick"}, {"long-take", "a", "4", "L", "least=48h"}, {"set-minimum", "a", "2", "1", "1h"}, {"elapse", "L", "1", "10", "changes=1"},
	} {
		f.Add(marshal(f, 1, y.parse(line)))
	}
	// A leader copies a field with the wrong wire type into the log. Here, seq is sent as a string.
	odd := y.parse([]string{"open", "a"})
	seq := odd.ProtoReflect().Descriptor().Fields().ByName("seq").Number()
	odd.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, seq, protowire.BytesType), "1"))
	f.Add(marshal(f, 1, odd))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := mixed(t)
		s.Apply(s.Index()+1, 1, data)
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
		restored(t, s)
		apply1(t, s, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: 1}}})
	})
}

// FuzzRestore verifies that Restore either refuses its input, or returns a state whose
// snapshot is exactly that input. Each input is tried twice: as it is, and with a
// correct checksum, because a fuzzer would never guess one.
func FuzzRestore(f *testing.F) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(storySnapshot(f, string(text)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		tryRestore(t, data)
		if n := len(data) - sha256.Size; n > 0 {
			data = data[:n]
		}
		sum := sha256.Sum256(data)
		tryRestore(t, append(bytes.Clone(data), sum[:]...))
	})
}

// storySnapshot returns a snapshot of the state at the end of a story, as a seed for
// the fuzzer.
func storySnapshot(f *testing.F, text string) []byte {
	y := &story{s: New(), term: 1, names: map[ID]string{}}
	for _, line := range bytes.Split([]byte(text), []byte("\n")) {
		words := bytes.Fields(line)
		if len(words) == 0 || line[0] == ' ' || line[0] == '#' {
			continue
		}
		switch string(words[0]) {
		case "term", "made-in", "again", "snapshot", "show", "ages", "commands", "settled":
			continue
		}
		in := make([]string, len(words))
		for i, w := range words {
			in[i] = string(w)
		}
		y.s.Apply(y.s.Index()+1, 1, marshal(f, 1, y.parse(in)))
	}
	return snapshotOf(f, y.s)
}

func tryRestore(t *testing.T, data []byte) {
	t.Helper()
	s, err := Restore(bytes.NewReader(data))
	if err != nil {
		if s != nil || !errors.Is(err, ErrSnapshot) {
			t.Fatalf("state %v, error %v", s != nil, err)
		}
		return
	}
	if !bytes.Equal(snapshotOf(t, s), data) {
		t.Fatal("the snapshot of what was restored differs")
	}
}
