// Package yamldoc reads the YAML files that people and templates write: settings, policies and tenants.
// It checks their structure and words their errors. What the keys and values mean is up to the caller.
package yamldoc

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/internal/typed"
)

// Parse returns the root of a file's only document, and the walker to read it with. Empty documents,
// such as the one after a last line "---", do not count. An empty file gives an empty mapping.
func Parse(path, content string) (*Walker, *yaml.Node, error) {
	text := typed.Text(content)
	w := &Walker{path: path, lines: strings.SplitAfter(text, "\n")}
	if i := strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || r == 0 }); i >= 0 {
		return nil, nil, fmt.Errorf("%s:%d: the line is not UTF-8, or has a damaged character: save the file as UTF-8", path, 1+strings.Count(text[:i], "\n"))
	}
	input := &lineReader{lines: w.lines}
	if strings.Contains(text, "\ufeff") { // the parser drops characters after a read that ends near this mark
		input.rest, input.begun = text, len(w.lines)
	}
	docs, err := documents(input)
	switch {
	case err != nil:
		line := w.lineOf(err, input.begun)
		reason := notTheReason.ReplaceAllString(err.Error(), "")
		// The cause may be in an earlier line: a no-break space after a colon makes a key the start of a value.
		return nil, nil, fmt.Errorf("%s:%d: this is not valid YAML (%s)%s", path, line, reason, syntaxAdvice+w.invisible(1, line))
	case len(docs) == 0:
		return w, &yaml.Node{Kind: yaml.MappingNode}, nil
	case len(docs) > 1:
		w.Fail(docs[1], "a second document begins: put everything into one YAML document, without ---")
		return nil, nil, w.Err()
	}
	root := docs[0].Content[0]
	if err := w.checkSize(root); err != nil {
		return nil, nil, err
	}
	return w, root, nil
}

const syntaxAdvice = ": write key: value, align the keys, delete other text such as ```, and put quotes around a value with characters such as * ? @ or %"

// notTheReason matches the line number in the parser's errors, and an anchor's name, which may be a secret.
var notTheReason = regexp.MustCompile(`^yaml: (?:line (\d+): )?| '.*' referenced$`)

// documents returns the documents that are not empty.
func documents(input io.Reader) (docs []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(input)
	for {
		doc := new(yaml.Node)
		if err := decoder.Decode(doc); errors.Is(err, io.EOF) {
			return docs, nil
		} else if err != nil {
			return nil, err
		}
		if !IsNull(doc.Content[0]) {
			docs = append(docs, doc)
		}
	}
}

// A lineReader gives at most one line at a time, and so shows how far the parser has read.
type lineReader struct {
	lines []string
	begun int    // how many lines have been read, in whole or in part
	rest  string // of the last of those
}

func (r *lineReader) Read(p []byte) (int, error) {
	if r.rest == "" {
		if r.begun == len(r.lines) || r.lines[r.begun] == "" {
			return 0, io.EOF
		}
		r.rest = r.lines[r.begun]
		r.begun++
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// lineOf returns the first line at which the file has the parser's error. last is the last line that the parser read.
//
// The parser names no line for some errors, and for others the one before the enclosing block. It also reads a few
// words ahead. So the error is close to the named line or to the last one. The search begins there, because each
// try parses the file again.
func (w *Walker) lineOf(whole error, last int) int {
	failsBy := func(line int) bool {
		_, err := documents(strings.NewReader(strings.Join(w.lines[:line], "")))
		return err != nil && err.Error() == whole.Error()
	}
	named, _ := strconv.Atoi(notTheReason.FindStringSubmatch(whole.Error())[1]) // 0 if there is none
	first := min(max(named, 1), last)
	if strings.ContainsAny(strings.Join(w.lines[:first], ""), "\u0085\u2028\u2029") { // only the parser ends lines there
		first = 1
	}
	if first+1 < last && failsBy(first+1) {
		last = first + 1
	}
	step := 1
	for ; last-step >= first && failsBy(last-step); step *= 2 {
		last -= step
	}
	first = max(first, last-step+1)
	return first + sort.Search(last-first, func(i int) bool { return failsBy(first + i) })
}
