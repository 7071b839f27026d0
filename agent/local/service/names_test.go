package service

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestShortAndFullNames(t *testing.T) {
	for short, full := range map[string]string{
		"report": "shop/report", "shop/x": "shop/shop/x", "/migrations/v7": "migrations/v7", "/shopping": "shopping", "": "",
		"/shop//x": "shop//x", "/shop/": "shop/", // these have no short name
	} {
		if p := Prefix("shop/"); p.full(short) != full || p.Short(full) != short || p.Check(short) != "" {
			t.Errorf("%q, %q: got %q, %q, %q", short, full, p.Short(full), p.full(short), p.Check(short))
		}
		if p := Prefix(""); p.full(short) != short || p.Short(short) != short || p.Check(short) != "" {
			t.Errorf("the empty prefix changes %q", short)
		}
	}
	if p := Prefix("shop/"); !strings.Contains(p.Check(p.full("/shop/report")), `write "report"`) {
		t.Error("one lock has two names")
	}
}

func TestSelectionsStayWithinAPrefix(t *testing.T) {
	for _, c := range [][4]string{
		{"", "", "shop/", ""},
		{"a", "", "shop/a", ""},
		{"", "*x", "shop/", "shop/*x"},
		{"ab", "a*", "shop/ab", "shop/a*"},
		{"/migrations/", "*7", "migrations/", "*7"},
		{"", "/migrations/v?", "migrations/v", "migrations/v?"},
	} {
		q := &api.ListRequest{Prefix: c[0], Pattern: c[1]}
		if Prefix("shop/").add(q); q.Prefix != c[2] || q.Pattern != c[3] {
			t.Errorf("%q: got %v", c, q)
		}
	}
}

// Each text field that a tenant's sidecar serves is in one of these lists.
var (
	nameFields = strings.Fields(`lock locks LockInfo.name Holder.waits_for after next prefix pattern`)
	// Errors and audit events have the cluster's names. The filters of a force-release are only logged, as they were given.
	otherFields = strings.Fields(`detail owner user agent waits_for_owner metadata by why request_id traceparent tracestate
		MayRequest.verb MayRequest.unit MayRequest.pod MayResponse.text Waiter.command Holder.command
		ForceReleaseHoldsRequest.filters ForceReleaseHoldsRequest.tenant`)
)

func TestEveryNameInTheAPIGetsThePrefix(t *testing.T) {
	services := []protoreflect.ServiceDescriptor{
		api.File_api_raftlock_v1_raftlock_proto.Services().Get(0), api.File_api_raftlock_v1_admin_proto.Services().Get(0),
	}
	for _, service := range services {
		for i := range service.Methods().Len() {
			m := service.Methods().Get(i)
			if m.Name() == "Status" || service.Name() == "Admin" && !slices.Contains(tenantMethods, string(m.Name())) {
				continue
			}
			checkFields(t, m.Input(), nil, Prefix("shop/").add, "x", "shop/x")
			checkFields(t, m.Output(), nil, Prefix("shop/").strip, "shop/x", "x")
		}
	}
}

// checkFields sets each text field below path in turn, and checks whether translate changes it.
func checkFields(t *testing.T, root protoreflect.MessageDescriptor, path []protoreflect.FieldDescriptor, translate func(proto.Message), from, to string) {
	in := root
	if len(path) > 0 {
		in = path[len(path)-1].Message()
	}
	for i := range in.Fields().Len() {
		f := in.Fields().Get(i)
		path := append(slices.Clone(path), f)
		among := func(names []string) bool {
			return slices.Contains(names, string(f.Name())) || slices.Contains(names, string(in.Name()+"."+f.Name()))
		}
		switch {
		case among(otherFields):
		case f.Message() != nil && !f.IsMap():
			checkFields(t, root, path, translate, from, to)
		case f.Kind() != protoreflect.StringKind && !f.IsMap():
		case !among(nameFields):
			t.Errorf("%s: decide whether it is a lock's name, and if so add it to eachName", f.FullName())
		default:
			m := messageWith(root, path, from)
			if translate(m.Interface()); textAt(m, path) != to {
				t.Errorf("%s in %s: got %v, want %q", f.FullName(), root.Name(), m.Interface(), to)
			}
		}
	}
}

func messageWith(root protoreflect.MessageDescriptor, path []protoreflect.FieldDescriptor, text string) protoreflect.Message {
	kind, _ := protoregistry.GlobalTypes.FindMessageByName(root.FullName())
	top := kind.New()
	for m, i := top, 0; i < len(path); i++ {
		switch f := path[i]; {
		case f.Message() != nil && f.IsList():
			m = m.Mutable(f).List().AppendMutable().Message()
		case f.Message() != nil:
			m = m.Mutable(f).Message()
		case f.IsList():
			m.Mutable(f).List().Append(protoreflect.ValueOfString(text))
		default:
			m.Set(f, protoreflect.ValueOfString(text))
		}
	}
	return top
}

func textAt(m protoreflect.Message, path []protoreflect.FieldDescriptor) string {
	v := protoreflect.ValueOfMessage(m)
	for _, f := range path {
		if v = v.Message().Get(f); f.IsList() {
			v = v.List().Get(0)
		}
	}
	return v.String()
}
