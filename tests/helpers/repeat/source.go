package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// differing returns the tests whose text is not the same in two versions of a file.
func differing(before, now string) ([]string, error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", now, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, declaration := range file.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if !ok || f.Recv != nil || !strings.HasPrefix(f.Name.Name, "Test") || f.Name.Name == "TestMain" {
			continue
		}
		if !strings.Contains(before, now[f.Pos()-file.FileStart:f.End()-file.FileStart]) {
			names = append(names, f.Name.Name)
		}
	}
	return names, nil
}

// byClock divides tests of the package in dir into those on virtual time and the others. It follows
// calls by name alone, so in doubt a test counts as virtual, and runs more often.
func byClock(dir string, tests []string) (virtual, others []string, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, nil, err
	}
	uses := make(map[string][]string) // the names in each function
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, nil, err
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok {
				for node := range ast.Preorder(f) {
					if name, ok := node.(*ast.Ident); ok {
						uses[f.Name.Name] = append(uses[f.Name.Name], name.Name)
					}
				}
			}
		}
	}
	for _, test := range tests {
		if reachesVirtualTime(test, uses, make(map[string]bool)) {
			virtual = append(virtual, test)
		} else {
			others = append(others, test)
		}
	}
	return virtual, others, nil
}

func reachesVirtualTime(name string, uses map[string][]string, seen map[string]bool) bool {
	if seen[name] {
		return false
	}
	seen[name] = true
	return name == "synctest" || name == "sim" ||
		slices.ContainsFunc(uses[name], func(used string) bool { return reachesVirtualTime(used, uses, seen) })
}
