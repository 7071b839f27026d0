package structure

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// module is the path of the module under test.
const module = "github.com/raftlock/raftlock"

// root is the module's directory as seen from this package's tests.
const root = "../.."

// A goFile is one parsed source file. Its path and dir are relative to the
// root and use slashes; the dir of the root package is ".".
type goFile struct {
	path, dir string
	test      bool
	generated bool
	syntax    *ast.File
}

// imports returns the full paths that the file imports.
func (f *goFile) imports() []string {
	var all []string
	for _, spec := range f.syntax.Imports {
		if p, err := strconv.Unquote(spec.Path.Value); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// files lists every file of the tree that could be committed, without those that
// .gitignore names. The paths have slashes and are relative to the root.
var files = sync.OnceValues(func() ([]string, error) {
	var all []string
	err := filepath.WalkDir(root, func(p string, entry fs.DirEntry, err error) error {
		if err != nil {
			// Other tests may make and remove files at the same time.
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		rel = filepath.ToSlash(rel)
		if entry.IsDir() {
			if slices.Contains([]string{".git", ".bin", ".cache", "bin", "dist",
				"sdk/node/node_modules", "sdk/node/dist", "sdk/node/build", "sdk/java/target", "site/node_modules"}, rel) {
				return fs.SkipDir
			}
			// Python's tools leave these in any directory.
			if slices.Contains([]string{"__pycache__", ".venv", ".mypy_cache", ".pytest_cache", ".ruff_cache"}, entry.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		if ext := path.Ext(rel); entry.Type().IsRegular() && ext != ".test" && ext != ".out" && rel != ".git" { // in a worktree, .git is a file
			all = append(all, rel)
		}
		return nil
	})
	return all, err
})

var fset = token.NewFileSet()

// goFiles parses the Go files of this module, whatever their build tags. It leaves out
// nested modules, testdata, and directories that Go ignores.
var goFiles = sync.OnceValues(func() ([]*goFile, error) {
	all, err := files()
	if err != nil {
		return nil, err
	}
	nested := nestedModules(all)
	var parsed []*goFile
	for _, file := range all {
		dir := path.Dir(file)
		if path.Ext(file) != ".go" || ignoredByGo(file) || slices.ContainsFunc(nested, func(n string) bool { return within(dir, n) }) {
			continue
		}
		syntax, err := parser.ParseFile(fset, filepath.Join(root, file), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, &goFile{
			path: file, dir: dir, syntax: syntax,
			test:      strings.HasSuffix(file, "_test.go"),
			generated: ast.IsGenerated(syntax),
		})
	}
	return parsed, nil
})

// nestedModules returns the directories below the root that have a go.mod.
func nestedModules(files []string) (dirs []string) {
	for _, file := range files {
		if dir, ok := strings.CutSuffix(file, "/go.mod"); ok {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// ignoredByGo reports whether "./..." does not include the file.
func ignoredByGo(file string) bool {
	for part := range strings.SplitSeq(file, "/") {
		if part == "testdata" || part == "vendor" || part[0] == '.' || part[0] == '_' {
			return true
		}
	}
	return false
}

// within reports whether dir is top or below it.
func within(dir, top string) bool {
	return dir == top || strings.HasPrefix(dir, top+"/")
}

// matches reports whether dir fits the pattern. A pattern is a directory, or a directory with
// "/..." for the directory and all below it, or "..." for everything.
func matches(dir, pattern string) bool {
	if pattern == "..." {
		return true
	}
	if top, ok := strings.CutSuffix(pattern, "/..."); ok {
		return within(dir, top)
	}
	return dir == pattern
}

func matchesAny(dir string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(dir, p) })
}

// ours returns the directory of an import path if it is one of this module.
func ours(importPath string) (dir string, ok bool) {
	return strings.CutPrefix(importPath, module+"/")
}

func mustFiles(t *testing.T) []string {
	t.Helper()
	all, err := files()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// read returns a file of the tree.
func read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func mustGoFiles(t *testing.T) []*goFile {
	t.Helper()
	all, err := goFiles()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 10 {
		t.Fatalf("only %d Go files found: is %q still the root?", len(all), root)
	}
	return all
}

// dependencies returns all direct and indirect imports of each package of an ordinary
// build. The keys are the directories of the packages.
func dependencies(t *testing.T) map[string][]string {
	t.Helper()
	cmd := exec.Command("go", "list", "-e", "-json=ImportPath,Deps", "./...")
	cmd.Dir = root
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	deps := make(map[string][]string)
	for decoder := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			ImportPath string
			Deps       []string
		}
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return deps
		} else if err != nil {
			t.Fatalf("go list: %v", err)
		}
		if dir, ok := ours(p.ImportPath); ok {
			deps[dir] = p.Deps
		}
	}
}
