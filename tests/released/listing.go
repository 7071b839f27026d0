package released

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	_ "embed"
)

// Listing returns what the tree at root offers to programs, scripts and settings files. Its Java client
// must be compiled, and python needs the dependencies of its Python client.
//
// It reads commands, flags, JSON, errors and metrics from the reference pages and the OpenAPI file,
// because tests keep those equal to the code.
func Listing(root, python string) (string, error) {
	all, err := list(root, python)
	java, javaErr := javaAPI(root)
	return format(append(all, java...)), errors.Join(err, javaErr)
}

// An offer is something that programs may rely on: a part, such as "--ttl
// duration, 30s", of a thing, such as "flags of raftlock run".
type offer struct{ thing, part string }

// list returns what the tree at root offers, except for javaAPI, which needs a build.
func list(root, python string) ([]offer, error) {
	var all []offer
	var errs []error
	for _, of := range []func(string) ([]offer, error){commands, variables, json, jsonLines, failures, metrics, messages, goAPI, chartValues} {
		found, err := of(root)
		all, errs = append(all, found...), append(errs, err)
	}
	found, err := pythonAPI(root, python)
	return append(all, found...), errors.Join(append(errs, err)...)
}

const (
	between  = "; "
	nextLine = "\n    "
	wide     = 140
)

// format writes each thing as "thing: part; part", and breaks lines that get too long.
func format(all []offer) string {
	var b strings.Builder
	thing, column := "", 0
	for _, o := range all {
		switch {
		case o.thing != thing:
			b.WriteString("\n" + o.thing + ":")
			thing, column = o.thing, len(o.thing)
		default:
			b.WriteString(strings.TrimSpace(between))
		}
		lead := " "
		if column+len(o.part) > wide {
			lead, column = nextLine, 0
		}
		b.WriteString(lead + o.part)
		column += len(o.part) + len(between)
	}
	return strings.TrimPrefix(b.String(), "\n") + "\n"
}

// parse reads what format wrote.
func parse(text string) (all []offer) {
	for line := range strings.Lines(strings.ReplaceAll(text, nextLine, " ")) {
		thing, parts, _ := strings.Cut(strings.TrimSpace(line), ": ")
		for part := range strings.SplitSeq(parts, between) {
			all = append(all, offer{thing, part})
		}
	}
	return all
}

// A row is one row of a table in a page.
type row struct {
	// heading is the command that the table describes, and columns is the table's first
	// line.
	heading, columns string
	cells            []string
}

// rows returns the rows of all tables of a page, without backquotes.
func rows(root, page string) ([]row, error) {
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	if err != nil {
		return nil, err
	}
	var found []row
	var heading, columns string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if title := strings.TrimLeft(line, "# "); title != line && strings.HasPrefix(title, "raftlock") {
			heading = title
		}
		if !strings.HasPrefix(line, "|") {
			columns = ""
			continue
		}
		if columns == "" {
			columns = line
			continue
		}
		if strings.HasPrefix(line, "| ---") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), " |")
		for i := range cells {
			cells[i] = strings.TrimSpace(strings.ReplaceAll(cells[i], "`", ""))
		}
		found = append(found, row{heading, columns, cells})
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("docs/%s has no tables", page)
	}
	return found, nil
}

// commands returns the commands of both programs, and their flags with types, defaults and
// environment variables.
func commands(root string) ([]offer, error) {
	var all []offer
	for _, page := range []string{"reference-cli.md", "reference-sidecar.md"} {
		text, err := os.ReadFile(filepath.Join(root, "docs", page))
		if err != nil {
			return nil, err
		}
		for _, m := range regexp.MustCompile(`(?m)^##? (raftlock.*)$`).FindAllStringSubmatch(string(text), -1) {
			all = append(all, offer{"commands", m[1]})
		}
		table, err := rows(root, page)
		if err != nil {
			return nil, err
		}
		for _, r := range table {
			// The config commands take the flags of the agent, which are listed there.
			if strings.HasPrefix(r.cells[0], "--") && !strings.HasPrefix(r.heading, "raftlock-sidecar ") {
				given := slices.DeleteFunc(r.cells[:len(r.cells)-1], func(c string) bool { return c == "" })
				all = append(all, offer{"flags of " + r.heading, strings.Join(given, ", ")})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b offer) int { return strings.Compare(a.thing, b.thing) })
	return all, nil
}

// variables returns the environment variables that the programs and the SDKs use.
func variables(root string) ([]offer, error) {
	name := regexp.MustCompile(`\bRAFTLOCK_[A-Z_]*[A-Z]\b`)
	var all []offer
	for _, dir := range []string{"cmd/internal", "internal", "sdk"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, entry os.DirEntry, err error) error {
			isTest := strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/tests/")
			if err != nil || isTest || !strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, ".py") {
				return err
			}
			text, err := os.ReadFile(path)
			for _, found := range name.FindAllString(string(text), -1) {
				all = append(all, offer{"variables", found})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b offer) int { return strings.Compare(a.part, b.part) })
	return slices.Compact(all), nil
}

// words splits the list in a cell of a table.
func words(cell string) []string {
	return slices.DeleteFunc(strings.Split(cell, ", "), func(w string) bool { return w == "-" })
}

// failures returns the reasons for which requests are refused. Each comes with its gRPC
// code, its HTTP status, and its errors in Go and Python.
func failures(root string) ([]offer, error) {
	table, err := rows(root, "errors.md")
	var all []offer
	for _, r := range table {
		if len(r.cells) == 7 {
			all = append(all, offer{"errors", r.cells[0] + " " + strings.Join(r.cells[2:6], " ")})
		}
	}
	return all, err
}

// metrics returns the metrics with their names, types, labels and the values of the
// labels.
func metrics(root string) ([]offer, error) {
	table, err := rows(root, "metrics.md")
	var all []offer
	for _, r := range table {
		if !strings.Contains(r.columns, "| labels |") {
			continue
		}
		thing := "metric " + r.cells[0]
		all = append(all, offer{thing, r.cells[1]})
		for label := range strings.SplitSeq(r.cells[2], between) {
			name, values, bounded := strings.Cut(label, ": ")
			switch {
			case bounded:
				for value := range strings.SplitSeq(values, ", ") {
					all = append(all, offer{thing, name + "=" + value})
				}
			case name != "-":
				all = append(all, offer{thing, name})
			}
		}
	}
	return all, err
}

//go:embed python.py
var pythonScript string

// pythonAPI returns what the Python package raftlock exports.
func pythonAPI(root, python string) ([]offer, error) {
	src, err := filepath.Abs(filepath.Join(root, "sdk", "python", "src"))
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(python, "-c", pythonScript)
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+src, "PYTHONDONTWRITEBYTECODE=1")
	out, err := cmd.Output()
	if err != nil {
		return nil, said("list the Python SDK", err)
	}
	var all []offer
	for line := range strings.Lines(string(out)) {
		thing, part, _ := strings.Cut(strings.TrimSpace(line), ": ")
		all = append(all, offer{"Python " + thing, part})
	}
	return all, nil
}

// said adds to an error what the program wrote about it.
func said(what string, err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("%s: %w\n%s", what, err, exit.Stderr)
	}
	return fmt.Errorf("%s: %w", what, err)
}
