// Package yamldoc reads the YAML files that people and templates write: settings, policies and tenants.
// It checks their structure and words their errors. What the keys and values mean is up to the caller.
package yamldoc

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/internal/typed"
)

// Parse returns the root of a file's only document, and the walker to read it with. Empty documents,
// such as the one after a last line "---", do not count. An empty file gives an empty mapping.
func Parse(path, content string) (*Walker, *yaml.Node, error) {
	text := typed.Text(content)
	w := &Walker{path: path, lines: strings.Split(text, "\n")}
	if i := strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || r == 0 }); i >= 0 {
		return nil, nil, fmt.Errorf("%s:%d: the line is not UTF-8, or has a damaged character: save the file as UTF-8", path, 1+strings.Count(text[:i], "\n"))
	}
	docs, err := documents(text)
	switch {
	case err != nil:
		line := w.lineOf(err)
		reason := notTheReason.ReplaceAllString(err.Error(), "")
		// The cause may be in an earlier line: a no-break space after a colon makes a key the start of a value.
		return nil, nil, fmt.Errorf("%s:%d: this is not valid YAML (%s)%s", path, line, reason, syntaxAdvice+w.invisible(1, line))
	case len(docs) == 0:
		return w, &yaml.Node{Kind: yaml.MappingNode}, nil
	case len(docs) == 1:
		return w, docs[0].Content[0], nil
	}
	w.Fail(docs[1], "a second document begins: put everything into one YAML document, without ---")
	return nil, nil, w.Err()
}

const syntaxAdvice = ": write key: value, align the keys, delete other text such as ```, and put quotes around a value with characters such as * ? @ or %"

// notTheReason matches the line number in the parser's errors, and an anchor's name, which may be a secret.
var notTheReason = regexp.MustCompile(`^yaml: (line \d+: )?| '.*' referenced$`)

// documents returns the documents that are not empty.
func documents(text string) (docs []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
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

// lineOf returns the first line at which the file has the parser's error. The parser itself names no
// line for some errors, and for others the start of the enclosing block.
func (w *Walker) lineOf(whole error) int {
	return 1 + sort.Search(len(w.lines)-1, func(last int) bool {
		_, err := documents(strings.Join(w.lines[:last+1], "\n") + "\n")
		return err != nil && err.Error() == whole.Error()
	})
}
