package released

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

const module = "github.com/raftlock/raftlock/"

// goAPI returns what the Go packages for applications export. It leaves out the types
// that are generated from protobuf messages, because messages returns those.
func goAPI(root string) ([]offer, error) {
	packages := []string{
		"sdk/go", "sdk/go/election", "sdk/go/guard", "sdk/go/locker", "api/raftlock/v1",
		"sdk/go/raftlocktest", "sdk/go/guard/sqlguard", "sdk/go/guard/httpguard", "sdk/go/guard/grpcguard",
	}
	args := []string{"list", "-buildvcs=false", "-export", "-deps", "-f", "{{.ImportPath}}={{.Export}}"}
	for _, p := range packages {
		args = append(args, "./"+p)
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		return nil, said("compile the Go SDK", err)
	}
	compiled := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		compiled[path] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	var all []offer
	for _, p := range packages {
		pkg, err := from.Import(module + p)
		if err != nil {
			return nil, err
		}
		all = append(all, exported(pkg, "Go "+p)...)
	}
	return all, nil
}

func exported(pkg *types.Package, thing string) (all []offer) {
	name := func(p *types.Package) string {
		if p == pkg {
			return ""
		}
		return p.Name()
	}
	var generic []offer
	isAPI := strings.HasPrefix(pkg.Path(), module+"api/")
	text := func(t types.Type) string { return types.TypeString(nameless(t), name) }
	for _, n := range pkg.Scope().Names() {
		o := pkg.Scope().Lookup(n)
		_, isInterface := o.Type().Underlying().(*types.Interface)
		_, isFunc := o.(*types.Func)
		if !o.Exported() || isGenerated(n) || isAPI && !isInterface && !isFunc {
			continue
		}
		switch o := o.(type) {
		case *types.Const:
			generic = append(generic, offer{thing, fmt.Sprintf("const %s %s = %s", n, types.TypeString(o.Type(), name), o.Val())})
		case *types.TypeName:
			all = append(all, typeOffers(pkg, o, thing+" "+n, text)...)
		default:
			generic = append(generic, offer{thing, n + " " + text(o.Type())})
		}
	}
	return append(generic, all...)
}

// typeOffers returns the fields and methods of a type.
func typeOffers(pkg *types.Package, o *types.TypeName, thing string, text func(types.Type) string) (all []offer) {
	of := o.Type()
	if !types.IsInterface(of) {
		of = types.NewPointer(of)
	}
	methods := types.NewMethodSet(of)
	switch u := o.Type().Underlying().(type) {
	case *types.Struct:
		all = append(all, offer{thing, "struct"})
		for f := range u.Fields() {
			if f.Exported() {
				all = append(all, offer{thing, f.Name() + " " + text(f.Type())})
			}
		}
	case *types.Interface:
		all = append(all, offer{thing, "interface"})
	default:
		all = append(all, offer{thing, text(u)})
	}
	for m := range methods.Methods() {
		if m.Obj().Exported() {
			all = append(all, offer{thing, m.Obj().Name() + strings.TrimPrefix(text(m.Type()), "func")})
		}
	}
	return all
}

// isGenerated reports whether a name in generated code exists only for other generated
// code.
func isGenerated(name string) bool {
	return strings.HasPrefix(name, "Unsafe") || strings.HasPrefix(name, "File_")
}

// nameless removes the names of parameters, because callers never write them.
func nameless(t types.Type) types.Type {
	s, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	bare := func(old *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range old.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", nameless(v.Type())))
		}
		return types.NewTuple(vars...)
	}
	return types.NewSignatureType(nil, nil, nil, bare(s.Params()), bare(s.Results()), s.Variadic())
}

// messages returns the protobuf messages and services that programs and agents
// exchange, and those in the files of the log. It reads them from the generated
// code.
func messages(root string) ([]offer, error) {
	var all []offer
	for _, pattern := range []string{"api/raftlock/v1/*.pb.go", "fsm/command/*.pb.go", "agent/link/linkpb/*.pb.go"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(files) == 0 {
			return nil, cmp.Or(err, fmt.Errorf("no file matches %s", pattern))
		}
		for _, path := range files {
			if strings.HasSuffix(path, "_grpc.pb.go") {
				continue
			}
			file, err := descriptor(path)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			of := "protobuf " + file.GetPackage() + "."
			for _, m := range file.GetMessageType() {
				all = append(all, message(of, m)...)
			}
			for _, e := range file.GetEnumType() {
				all = append(all, enum(of, e)...)
			}
			for _, s := range file.GetService() {
				for _, m := range s.GetMethod() {
					all = append(all, offer{of + s.GetName(), fmt.Sprintf("%s(%s%s) %s%s", m.GetName(),
						stream(m.GetClientStreaming()), m.GetInputType(), stream(m.GetServerStreaming()), m.GetOutputType())})
				}
			}
		}
	}
	return all, nil
}

func stream(is bool) string {
	if is {
		return "stream of "
	}
	return ""
}

// message returns the fields of a message as "number name type".
func message(of string, m *descriptorpb.DescriptorProto) []offer {
	of += m.GetName()
	all := []offer{{of, "message"}}
	for _, f := range m.GetField() {
		kind := strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
		if f.GetTypeName() != "" {
			kind = f.GetTypeName()
		}
		if f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED {
			kind = "repeated " + kind
		}
		all = append(all, offer{of, fmt.Sprintf("%d %s %s", f.GetNumber(), f.GetName(), kind)})
	}
	for _, inner := range m.GetNestedType() {
		if inner.GetOptions().GetMapEntry() {
			continue // the type of its field shows that it is a map
		}
		all = append(all, message(of+".", inner)...)
	}
	for _, e := range m.GetEnumType() {
		all = append(all, enum(of+".", e)...)
	}
	return all
}

func enum(of string, e *descriptorpb.EnumDescriptorProto) (all []offer) {
	for _, v := range e.GetValue() {
		all = append(all, offer{of + e.GetName(), fmt.Sprintf("%d %s", v.GetNumber(), v.GetName())})
	}
	return all
}

// descriptor returns the description of a .proto file, which is part of the code
// generated from it.
func descriptor(path string) (*descriptorpb.FileDescriptorProto, error) {
	source, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		return nil, err
	}
	var raw strings.Builder
	ast.Inspect(source, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasSuffix(spec.Names[0].Name, "_rawDesc") {
			return true
		}
		ast.Inspect(spec.Values[0], func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok {
				part, _ := strconv.Unquote(text.Value) // the parser has accepted it
				raw.WriteString(part)
			}
			return true
		})
		return false
	})
	file := &descriptorpb.FileDescriptorProto{}
	return file, proto.Unmarshal([]byte(raw.String()), file)
}
