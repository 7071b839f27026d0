package released

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftlock/raftlock/fsm/command"
)

// A released command never gets a new field, nor an enum of it a new value. An agent of the
// released version would ignore the field and apply the command without it, so its state
// would differ from that of newer agents. Make a new kind of command instead: released
// versions refuse it, and KindVersion decides when leaders may propose it.
func TestReleasedCommandsGetNoFields(t *testing.T) {
	now, err := messages(root)
	must(t, err)
	inLog := make(map[string]bool)
	logged((&command.Entry{}).ProtoReflect().Descriptor(), inLog)
	for _, o := range added(previousOffers(t), now) {
		if inLog[o.thing] && !isKind(o) {
			t.Errorf("%s is new in %s since %s: make a new kind of command", o.part, o.thing, Previous().Version)
		}
	}
}

// added returns the parts that released things have got since.
func added(released, now []offer) []offer {
	return slices.DeleteFunc(missing(now, released), func(o offer) bool {
		return !slices.ContainsFunc(released, func(r offer) bool { return r.thing == o.thing })
	})
}

// logged collects the messages and enums that log entries can contain.
func logged(m protoreflect.MessageDescriptor, things map[string]bool) {
	thing := "protobuf " + string(m.FullName())
	if things[thing] {
		return
	}
	things[thing] = true
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Message() != nil {
			logged(f.Message(), things)
		}
		if f.Enum() != nil {
			things["protobuf "+string(f.Enum().FullName())] = true
		}
	}
}

// isKind reports whether a part is a kind of command.
func isKind(o offer) bool {
	command := (&command.Command{}).ProtoReflect().Descriptor()
	if o.thing != "protobuf "+string(command.FullName()) {
		return false
	}
	name := protoreflect.Name(strings.Fields(o.part)[1])
	return command.Oneofs().ByName("kind").Fields().ByName(name) != nil
}

func TestAddedFieldsAreFound(t *testing.T) {
	released := parse("protobuf p.Acquire: message; 1 lock string\n")
	now := parse("protobuf p.Acquire: message; 1 lock string; 2 shared bool\nprotobuf p.New: message; 1 lock string\n")
	if got, want := added(released, now), []offer{{"protobuf p.Acquire", "2 shared bool"}}; !slices.Equal(got, want) {
		t.Errorf("added: %v, want %v", got, want)
	}
	if kind, field := (offer{"protobuf raftlock.command.v1.Command", "20 acquire .raftlock.command.v1.Acquire"}),
		(offer{"protobuf raftlock.command.v1.Command", "4 ack_mark uint64"}); !isKind(kind) || isKind(field) {
		t.Error("a kind of command is not told from a field that all commands have")
	}
}
