package fields

import (
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// A read returns what its caller sees when the agent gives this response.
type read func(response proto.Message) string

// checkFields fails for each field that makes no difference to any caller, unless notConverted lists it under a reason.
func checkFields(t *testing.T, see read, notConverted map[string][]string, responses ...proto.Message) {
	t.Helper()
	converted := map[string]bool{}
	for _, response := range responses {
		vary(response.ProtoReflect(), func() string { return see(response) }, converted)
	}
	listed := slices.Concat(slices.Collect(maps.Values(notConverted))...)
	for _, name := range slices.Sorted(maps.Keys(converted)) {
		if !converted[name] && !slices.Contains(listed, name) {
			t.Errorf("%s does not reach the caller: convert it, or list it in this test with a reason", name)
		}
	}
	for _, name := range listed {
		if is, exists := converted[name]; is || !exists {
			t.Errorf("%s is converted, or does not exist: remove it from this test's list", name)
		}
	}
}

// vary changes each field in and below m in turn, and notes in converted whether the result of see changes.
func vary(m protoreflect.Message, see func() string, converted map[string]bool) (anyConverted bool) {
	switch m := m.Interface().(type) { // without these values, other fields have no meaning
	case *api.LockInfo:
		m.Held, m.Mode = true, api.Mode_MODE_PERMIT
	case *api.Change:
		m.Mode = api.Mode_MODE_PERMIT
	case *api.WatchResponse:
		m.Position = &api.Position{Index: 1}
	}
	base, before := proto.Clone(m.Interface()), see()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f, below := fields.Get(i), map[string]bool{}
		changed := false
		switch {
		case f.IsMap():
			m.Mutable(f).Map().Set(samples(f.MapKey())[0].MapKey(), samples(f.MapValue())[0])
		case f.IsList() && f.Message() != nil:
			changed = vary(m.Mutable(f).List().AppendMutable().Message(), see, below)
		case f.IsList():
			m.Mutable(f).List().Append(samples(f)[0])
		case f.Message() != nil:
			changed = vary(m.Mutable(f).Message(), see, below)
		default:
			changed = slices.ContainsFunc(samples(f), func(v protoreflect.Value) bool {
				m.Set(f, v)
				return see() != before
			})
		}
		if changed = changed || see() != before; !changed {
			clear(below) // one reason covers the whole message
		}
		below[string(m.Descriptor().Name()+"."+f.Name())] = changed
		for name, is := range below {
			converted[name] = converted[name] || is
		}
		anyConverted = anyConverted || changed
		proto.Reset(m.Interface())
		proto.Merge(m.Interface(), base)
	}
	return anyConverted
}

// samples returns values for a field that is no message. Numbers are large, because times are rounded.
func samples(f protoreflect.FieldDescriptor) (values []protoreflect.Value) {
	if enum := f.Enum(); enum != nil {
		for i := range enum.Values().Len() {
			values = append(values, protoreflect.ValueOfEnum(enum.Values().Get(i).Number()))
		}
		return values
	}
	for _, value := range map[protoreflect.Kind][]any{
		protoreflect.BoolKind:   {true, false},
		protoreflect.StringKind: {"text"},
		protoreflect.BytesKind:  {[]byte{1}},
		protoreflect.Int32Kind:  {int32(2e9)},
		protoreflect.Sint32Kind: {int32(2e9)},
		protoreflect.Uint32Kind: {uint32(2e9)},
		protoreflect.Int64Kind:  {int64(2e9)},
		protoreflect.Uint64Kind: {uint64(2e9), uint64(0)},
	}[f.Kind()] {
		values = append(values, protoreflect.ValueOf(value))
	}
	if values == nil {
		panic("add a sample of the kind " + f.Kind().String())
	}
	return values
}
