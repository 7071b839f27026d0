// Goref prints the reference of Go packages as one Markdown page, for the manual's site.
//
//	goref DIRECTORY...
//
// The directories are relative to the root of the repository. It only parses them, so it needs none
// of their dependencies.
package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/doc/comment"
	"go/format"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"slices"
)

const module = "github.com/raftlock/raftlock/"

func main() {
	log.SetFlags(0)
	fmt.Print("---\norphan: true\n---\n# Go client reference\n\n")
	for _, dir := range os.Args[1:] {
		r, err := load(dir)
		if err != nil {
			log.Fatalf("read the package in %s: %v", dir, err)
		}
		r.print()
	}
}

// A reference is the documentation of one package.
type reference struct {
	*doc.Package
	positions *token.FileSet
}

func load(dir string) (reference, error) {
	r := reference{positions: token.NewFileSet()}
	listed, err := build.ImportDir(dir, 0)
	if err != nil {
		return r, err
	}
	var files []*ast.File
	for _, name := range listed.GoFiles {
		file, err := parser.ParseFile(r.positions, filepath.Join(dir, name), nil, parser.ParseComments)
		if err != nil {
			return r, err
		}
		files = append(files, file)
	}
	r.Package, err = doc.NewFromFiles(r.positions, files, module+dir)
	return r, err
}

func (r reference) print() {
	fmt.Printf("## Package %s\n\n```go\nimport %q\n```\n\n", r.Name, r.ImportPath)
	r.comment(r.Doc)
	if values := slices.Concat(r.Consts, r.Vars); len(values) > 0 {
		fmt.Print("### Constants and variables\n\n")
		r.values(values)
	}
	r.functions("### ", r.Funcs)
	for _, t := range r.Types {
		fmt.Printf("### %s\n\n", t.Name)
		r.declaration(t.Decl, t.Doc)
		r.values(slices.Concat(t.Consts, t.Vars))
		r.functions("#### ", t.Funcs)
		r.functions("#### "+t.Name+".", t.Methods)
	}
}

func (r reference) values(values []*doc.Value) {
	for _, v := range values {
		r.declaration(v.Decl, v.Doc)
	}
}

func (r reference) functions(headingPrefix string, functions []*doc.Func) {
	for _, f := range functions {
		fmt.Print(headingPrefix, f.Name, "\n\n")
		r.declaration(f.Decl, f.Doc)
	}
}

func (r reference) declaration(code ast.Decl, text string) {
	fmt.Println("```go")
	if err := format.Node(os.Stdout, r.positions, code); err != nil {
		log.Fatalf("print %s: %v", r.positions.Position(code.Pos()), err)
	}
	fmt.Print("\n```\n\n")
	r.comment(text)
}

func (r reference) comment(text string) {
	// Go's own anchors and links are those of pkg.go.dev.
	printer := comment.Printer{
		HeadingID:  func(*comment.Heading) string { return "" },
		DocLinkURL: func(*comment.DocLink) string { return "" },
	}
	fmt.Printf("%s\n", printer.Markdown(r.Parser().Parse(text)))
}
