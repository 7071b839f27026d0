package leader

import "google.golang.org/protobuf/reflect/protoreflect"

// dropUnknown removes the fields that this program does not know from a command and its parts. They
// must not enter the log: no limit covers them, and a later release might give them a meaning.
func dropUnknown(m protoreflect.Message) {
	if len(m.GetUnknown()) > 0 {
		m.SetUnknown(nil)
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				dropUnknown(v.List().Get(i).Message())
			}
		default:
			dropUnknown(v.Message())
		}
		return true
	})
}
