// Package liar makes the frames of a tenant that does not keep to the rules. It fills every field by
// reflection, so it also tries fields that are added later. Most values are plausible, so that most
// frames get past validation.
package liar

import (
	"math/rand/v2"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// Session is a session whose id and attachment the liar knows. Its secret's hash is all zeros.
type Session struct {
	ID         [16]byte
	Attachment uint64
}

// Known is what the liar knows of itself and of its victims.
type Known struct {
	Agent         *command.Agent
	Locks, Owners []string
	Own           Session
	Foreign       []Session
	// TTLMax limits its TTLs and minimum times, in nanoseconds.
	TTLMax uint64
}

// Liar makes frames. The same seed gives the same frames.
type Liar struct {
	Known
	rand *rand.Rand
	seq  uint64
}

// New returns a Liar. Locks and Owners must not be empty.
func New(seed uint64, k Known) *Liar {
	return &Liar{Known: k, rand: rand.New(rand.NewPCG(seed, 0)), seq: 1}
}

func pick[T any](l *Liar, from ...T) T { return from[l.rand.IntN(len(from))] }

// Next returns a frame. Its agent's incarnation is right, because a wrong one ends the link.
func (l *Liar) Next() *linkpb.Up {
	f := &linkpb.Up{}
	for l.fill(f.ProtoReflect()); f.GetPropose() == nil && l.rand.IntN(2) == 0; {
		f.Reset()
		l.fill(f.ProtoReflect())
	}
	if c := f.GetPropose().GetCommand(); c != nil {
		l.address(c)
	}
	return f
}

// address gives a command a session and a sequence number in a form that is valid, if there is one.
func (l *Liar) address(c *command.Command) {
	plain := Session{ID: command.PlainID(pick(l, l.Owners...), pick(l, l.Locks...))}
	s := pick(l, l.Own, l.Own, l.Own, plain, pick(l, append([]Session{{ID: l.Own.ID}}, l.Foreign...)...))
	l.seq++
	for _, to := range []*command.Command{{Session: s.ID[:], Attachment: s.Attachment, Seq: l.seq}, {Session: s.ID[:], Attachment: s.Attachment}, {}} {
		if c.Session, c.Attachment, c.Seq = to.Session, to.Attachment, to.Seq; command.Valid(c) == "" {
			return
		}
	}
}

func (l *Liar) fill(m protoreflect.Message) {
	if a, ok := m.Interface().(*command.Agent); ok {
		proto.Merge(a, l.Agent)
		a.Name = pick(l, a.Name, a.Name, a.Name, "h")
		return
	}
	chosen := map[protoreflect.OneofDescriptor]protoreflect.FieldDescriptor{}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if o := f.ContainingOneof(); o != nil {
			if chosen[o] == nil {
				chosen[o] = o.Fields().Get(l.rand.IntN(o.Fields().Len()))
			}
			if chosen[o] != f {
				continue
			}
		}
		switch {
		case f.IsMap():
			m.Mutable(f).Map().Set(l.value(f.MapKey()).MapKey(), l.value(f.MapValue()))
		case f.IsList():
			for list := m.Mutable(f).List(); l.rand.IntN(3) == 0; {
				if f.Message() != nil {
					l.fill(list.AppendMutable().Message())
				} else {
					list.Append(l.value(f))
				}
			}
		case f.Message() != nil:
			l.fill(m.Mutable(f).Message())
		default:
			m.Set(f, l.value(f))
		}
	}
}

func (l *Liar) value(f protoreflect.FieldDescriptor) protoreflect.Value {
	small := pick(l, 0, 0, l.rand.Uint64N(4), l.rand.Uint64N(l.seq+9))
	var v any
	switch f.Kind() {
	case protoreflect.BoolKind:
		v = l.rand.IntN(4) == 0
	case protoreflect.EnumKind:
		v = protoreflect.EnumNumber(l.rand.IntN(f.Enum().Values().Len()))
	case protoreflect.Int32Kind:
		v = int32(small)
	case protoreflect.Int64Kind:
		v = int64(small)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		v = uint32(small)
	case protoreflect.Uint64Kind:
		switch f.Name() {
		case "ttl_nanos":
			small = pick[uint64](l, command.TTLNanosMin, l.TTLMax)
		case "least_nanos":
			small = min(small*1e9, l.TTLMax)
		case "hold", "target", "token":
			small += l.rand.Uint64N(2)
		}
		v = small
	case protoreflect.BytesKind:
		v = pick(l, nil, l.Own.ID[:])
		if f.Name() == "secret_hash" {
			v = make([]byte, command.SecretHashBytes)
		}
	default:
		v = l.text(f.Name())
	}
	return protoreflect.ValueOf(v)
}

func (l *Liar) text(field protoreflect.Name) string {
	switch field {
	case "lock":
		return pick(l, l.Locks...)
	case "prefix", "after":
		lock := pick(l, l.Locks...)
		return lock[:l.rand.IntN(len(lock)+1)]
	case "owner":
		return pick(l, l.Owners...)
	case "identity", "by":
		return "uid:1@" + pick(l, l.Agent.Name, l.Agent.Name, l.Agent.Name, "h")
	case "agent":
		return pick(l, l.Agent.Name, "h")
	}
	return pick(l, "", "*", "a", "b")
}
