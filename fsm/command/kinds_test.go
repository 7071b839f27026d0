package command

import (
	"math"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// eachKind calls f with an empty command of each kind in command.proto, and the kind's own message.
func eachKind(f func(name string, c *Command, fields protoreflect.Message)) {
	all := (&Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range all.Len() {
		c := &Command{}
		f(string(all.Get(i).Name()), c, c.ProtoReflect().Mutable(all.Get(i)).Message())
	}
}

func TestEveryKindHasARow(t *testing.T) {
	eachKind(func(name string, c *Command, _ protoreflect.Message) {
		if k := KindOf(c); k.Version < VersionFirst || k.Version > VersionNewest || k.From == 0 || k.About == 0 {
			t.Errorf("%s needs a row with Version, From and About in kinds.go, and has %+v", name, k)
		}
		Valid(c) // an empty command of any kind must not cause a panic
	})
	if k := KindOf(&Command{}); k != (Kind{Version: math.MaxUint32}) {
		t.Errorf("an unknown kind has the row %+v", k)
	}
}

// Replicas of two releases would differ if a kind's version changed.
func TestKindVersion(t *testing.T) {
	later := map[string]uint32{
		"set_voters": 2, "reconcile_page": 2, "take": 2, "plain_take": 2, "convert": 2, "elapse": 2, "reclaim": 2, "describe": 2, "tick": 3,
		"long_take": 4, "long_plain_take": 4, "set_minimum": 4, "elapse_changed": 4,
		"raise_tokens": 5, "sole_plain_take": 5, "plain_exit": 5, "plain_try": 6, "set_program": 6,
	}
	eachKind(func(name string, c *Command, _ protoreflect.Message) {
		if got, want := KindVersion(c), max(later[name], VersionFirst); got != want {
			t.Errorf("%s: version %d, want %d", name, got, want)
		}
	})
}

// The leader checks a tenant's command by LockOf, so a lock that LockOf missed would be open to all tenants.
func TestLockAndOwnerOfEveryKind(t *testing.T) {
	eachKind(func(name string, c *Command, fields protoreflect.Message) {
		lock, owner := fill(fields, "lock"), fill(fields, "owner")
		if LockOf(c) != lock || OwnerOf(c) != owner {
			t.Errorf("%s: got lock %q and owner %q, want %q and %q", name, LockOf(c), OwnerOf(c), lock, owner)
		}
		if about := KindOf(c).About; (about == AboutPlain) != (owner != "") || about == AboutLock && lock == "" {
			t.Errorf("%s: About is %d, with lock %q and owner %q", name, about, lock, owner)
		}
	})
}

// fill sets the field with this name, at any depth, to its name. It returns the name, or "" if m has no such field.
func fill(m protoreflect.Message, name string) string {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case string(f.Name()) == name:
			m.Set(f, protoreflect.ValueOfString(name))
			return name
		case f.Message() != nil && !f.IsList() && fill(m.Mutable(f).Message(), name) != "":
			return name
		}
	}
	return ""
}
