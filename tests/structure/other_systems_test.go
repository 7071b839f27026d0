package structure

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// People on macOS and Windows use the Go SDK and the CLI. To compile these for
// another system takes a minute, so this test only checks the types, which takes seconds.
// "make release" compiles them.
func TestClientsAreForOtherSystems(t *testing.T) {
	needs.Long(t)
	for _, system := range []string{"darwin", "windows"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", "./cmd/raftlock", "./cmd/sidecar", "./sdk/go/...")
			cmd.Dir = root
			cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH=arm64", "CGO_ENABLED=0")
			var said strings.Builder
			cmd.Stderr = &said
			list, err := cmd.Output()
			if err != nil {
				t.Fatalf("%v\n%s", err, said.String())
			}
			checked := map[string]*types.Package{"unsafe": types.Unsafe}
			for d := json.NewDecoder(strings.NewReader(string(list))); ; {
				var p listed
				if err := d.Decode(&p); errors.Is(err, io.EOF) {
					break
				} else if err != nil {
					t.Fatal(err)
				}
				p.check(t, checked)
			}
		})
	}
}

// listed is a package as "go list" describes it.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // where an import is found, if it is elsewhere
	from            map[string]*types.Package
}

func (p *listed) Import(path string) (*types.Package, error) {
	if elsewhere, ok := p.ImportMap[path]; ok {
		path = elsewhere
	}
	if found := p.from[path]; found != nil {
		return found, nil
	}
	return nil, errors.New("not listed before: " + path)
}

// check checks the types of a package, whose imports have been checked before. Of other
// people's packages it needs only what they export.
func (p *listed) check(t *testing.T, checked map[string]*types.Package) {
	t.Helper()
	if p.ImportPath == "unsafe" {
		return
	}
	set, files := token.NewFileSet(), make([]*ast.File, 0, len(p.GoFiles))
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	p.from = checked
	_, mine := ours(p.ImportPath)
	config := types.Config{
		Importer: p, IgnoreFuncBodies: !mine, Sizes: types.SizesFor("gc", "arm64"),
		Error: func(err error) { t.Error(err) },
	}
	checked[p.ImportPath], _ = config.Check(p.ImportPath, set, files, nil) // Error has the errors
}
