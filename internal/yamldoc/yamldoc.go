// Package yamldoc reads a YAML file that a person or a template has written, and explains why one is invalid.
// What the keys and values mean is up to the caller.
package yamldoc

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// A Format is one kind of file.
type Format struct {
	// Typos are the mistakes in a line that only this kind of file invites.
	Typos []Typo
	// Secret means that a line may contain a secret, so errors do not show it.
	Secret bool
}

// A Typo is a common mistake, and what to say about it.
type Typo struct {
	Pattern *regexp.Regexp
	Advice  string
}

// NewTypo returns the typo that a regular expression matches. It panics if that is invalid.
func NewTypo(pattern, advice string) Typo { return Typo{regexp.MustCompile(pattern), advice} }

// AdviceFor returns the advice of the first typo that text has, or "".
func AdviceFor(text string, typos []Typo) string {
	for _, t := range typos {
		if t.Pattern.MatchString(text) {
			return t.Advice
		}
	}
	return ""
}

var commonTypos = []Typo{
	NewTypo(`^ *\t\s*\S`, "begins with a tab: indent with spaces"),
	NewTypo("^\\s*```", "is Markdown: delete it"),
	NewTypo(`^[^#]*[\x{a0}\x{200b}\x{202f}]|^[ -]*([\w-]+:?)?[\x{2000}-\x{200d}\x{2060}\x{3000}]`, "has a no-break space or another invisible character: type it again"),
}

var (
	lineEnd = regexp.MustCompile(`\r\n?|\n`)
	// parserError matches every error of the parser, with its line number and its reason.
	parserError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
)

// Decode converts UTF-16, as Windows writes it, to UTF-8. It returns any other text unchanged.
// intact is false if the UTF-16 has an incomplete character.
func Decode(text string) (decoded string, intact bool) {
	raw := []byte(text)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		// UTF-16 begins with a byte order mark, or with an ASCII character and a zero byte.
		if len(raw) >= 2 && (order.Uint16(raw) == 0xfeff || raw[0] != raw[1] && order.Uint16(raw) < 0x80) {
			units := make([]uint16, len(raw)/2)
			for i := range units {
				units[i] = order.Uint16(raw[2*i:])
			}
			runes := utf16.Decode(units)
			return string(runes), len(raw)%2 == 0 && slices.Equal(utf16.Encode(runes), units)
		}
	}
	return text, true
}

// Incomplete returns the error for a text that Decode has found not to be intact.
func Incomplete(path, decoded string) error {
	before, _, _ := strings.Cut(decoded, string(utf8.RuneError))
	line := len(lineEnd.Split(before, -1))
	return fmt.Errorf("%s:%d: the line has an incomplete UTF-16 character: check that the file is not cut off, and save it as UTF-8", path, line)
}

// Parse returns the root of the file's only document, or nil if it has none. An empty document, such as
// the one after a last line "---", counts only if there is no other.
func (f Format) Parse(path, text string) (root *yaml.Node, err error) {
	decoded, intact := Decode(text)
	if !intact {
		return nil, Incomplete(path, decoded)
	}
	decoder := yaml.NewDecoder(strings.NewReader(decoded))
	for {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			// The parser's own error often names another line and another reason than the typo.
			found := parserError.FindStringSubmatch(err.Error())
			return nil, cmp.Or(f.FindTypo(path, text), fmt.Errorf("%s:%s: this is not valid YAML near here: %s", path, cmp.Or(found[1], "1"), found[2]))
		case IsEmpty(root):
			root = doc.Content[0]
		case !IsEmpty(doc.Content[0]):
			return nil, fmt.Errorf("%s:%d: a second document begins: put everything into one YAML document, without ---", path, doc.Line)
		}
	}
}

// IsEmpty reports whether a document is missing or has no content.
func IsEmpty(root *yaml.Node) bool {
	return root == nil || root.ShortTag() == "!!null" && root.Value == ""
}

// FindTypo returns an error about the first line with a known typo, or nil. Call it only for an invalid
// file, because a valid one may have such a line too.
func (f Format) FindTypo(path, text string) error {
	text, _ = Decode(text)
	typos := slices.Concat(commonTypos, f.Typos)
	for i, line := range lineEnd.Split(strings.TrimPrefix(text, "\ufeff"), -1) {
		advice := AdviceFor(line, typos)
		if !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			advice = "is not UTF-8: save the file as UTF-8"
		}
		switch shown := strings.Trim(line, " \t"); {
		case advice == "":
		case f.Secret || shown == "":
			return fmt.Errorf("%s:%d: the line %s", path, i+1, advice)
		default:
			return fmt.Errorf("%s:%d: %.60q %s", path, i+1, shown, advice)
		}
	}
	return nil
}
