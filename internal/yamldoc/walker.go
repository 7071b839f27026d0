package yamldoc

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// errorsMax is how many of a file's mistakes are shown.
const errorsMax = 10

// secret matches a cluster key or a login token that was pasted into a file by mistake. Every
// application can read a file's errors in the status.
var secret = regexp.MustCompile(`(rlk1:|rlt_)[\w-]{8,}`)

// A Walker reads the nodes of one file, and collects its mistakes. It follows aliases.
type Walker struct {
	// Normalize, if set, gives the one spelling of a key. Each and Fields see only that.
	Normalize func(key string) string

	path  string
	lines []string // each with its \n
	key   string   // whose value is being read
	errs  []error
}

// Fail records a mistake, with the file, the line of n, and the key whose value is being read. It formats
// only the mistakes that are shown.
func (w *Walker) Fail(n *yaml.Node, format string, args ...any) {
	if len(w.errs) >= errorsMax {
		w.errs = append(w.errs, nil) // only counted: wording each would search a long line again and again
		return
	}
	line := min(max(n.Line, 1), len(w.lines))
	err := fmt.Errorf(format, args...)
	if w.key != "" {
		err = fmt.Errorf("%s: %w", shown(w.key), err)
	}
	w.errs = append(w.errs, fmt.Errorf("%s:%d: %w%s", w.path, line, err, w.invisible(line, line)))
}

// invisible returns a sentence about the last invisible character in the lines first to last, or "".
func (w *Walker) invisible(first, last int) string {
	for line := last; line >= first; line-- {
		text := strings.TrimSuffix(w.lines[line-1], "\n")
		if i := strings.LastIndexFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }); i >= 0 {
			return fmt.Sprintf(". Line %d has a tab or another invisible character, %+.1q: use plain spaces", line, text[i:])
		}
	}
	return ""
}

// shown returns a key for an error, escaped and without what may be a secret, as in token=SECRET.
func shown(key string) string {
	if i := strings.IndexAny(key, ":= "); i >= 0 {
		key = key[:i+1] + "..."
	}
	return strings.Trim(fmt.Sprintf("%.63q", key), `"`)
}

// Mistakes returns how many mistakes there are so far.
func (w *Walker) Mistakes() int { return len(w.errs) }

// Err returns the mistakes as Join does.
func (w *Walker) Err() error { return Join(w.path, w.errs) }

// Join returns an error with a line for each of a file's first mistakes, or nil. It hides secrets.
func Join(path string, errs []error) error {
	if len(errs) > errorsMax {
		rest := omitted{path: path}
		for _, err := range errs[errorsMax:] {
			earlier, _ := errors.AsType[omitted](err) // if errs has the lines of another Join
			rest.count += max(1, earlier.count)
		}
		errs = append(slices.Clone(errs[:errorsMax]), rest)
	}
	err := errors.Join(errs...)
	if err != nil && secret.MatchString(err.Error()) {
		return errors.New(WithoutSecrets(err.Error()))
	}
	return err
}

// omitted is the line that counts the mistakes that are not shown.
type omitted struct {
	path  string
	count int
}

func (o omitted) Error() string { return fmt.Sprintf("%s: and %d more", o.path, o.count) }

// Warnings returns a file's first warnings, and a line that counts the others. It hides secrets.
func Warnings(path string, all []string) (first []string) {
	for i, text := range all {
		if i == errorsMax {
			return append(first, fmt.Sprintf("%s: and %d more such warnings", path, len(all)-i))
		}
		first = append(first, WithoutSecrets(text))
	}
	return first
}

// WithoutSecrets returns a message without the keys and tokens that it quotes.
func WithoutSecrets(text string) string { return secret.ReplaceAllString(text, "${1}...") }

// Each reads a mapping whose keys the caller checks. It refuses a repeated key. A missing value is
// refused by the method that reads it.
func (w *Walker) Each(n *yaml.Node, read func(key, value *yaml.Node)) {
	if !w.is(n, yaml.MappingNode, "expected lines of the form key: value, with a space after the colon") {
		return
	}
	outer := w.key
	seen := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := *w.resolve(pair[0])
		w.key = key.Value
		if w.Normalize != nil {
			key.Value = w.Normalize(key.Value)
		}
		switch {
		case key.Kind != yaml.ScalarNode:
			w.Fail(&key, "a key must be a word, not a list or mapping")
		case seen[key.Value] != 0:
			w.Fail(&key, "given twice, first in line %d: keep one", seen[key.Value])
		default:
			seen[key.Value] = key.Line
			read(&key, w.resolve(pair[1]))
		}
	}
	w.key = outer
}

// Fields has, for each key of a mapping, the function that reads its value.
type Fields map[string]func(value *yaml.Node)

// Fields reads a mapping. It refuses unknown and repeated keys, and keys without a value. Those in
// mayBeEmpty are skipped if they have none.
func (w *Walker) Fields(n *yaml.Node, known Fields, mayBeEmpty ...string) {
	w.Each(n, func(key, value *yaml.Node) {
		switch read := known[key.Value]; {
		case read == nil:
			w.key = ""
			w.Fail(key, `unknown key "%s": the keys here are %s`, shown(key.Value), strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		case !IsNull(value):
			read(value)
		case !slices.Contains(mayBeEmpty, key.Value):
			w.Fail(key, noValue)
		}
	})
}

// List returns the items of a list.
func (w *Walker) List(n *yaml.Node) (items []*yaml.Node) {
	if w.is(n, yaml.SequenceNode, "expected a list: begin each item with a dash and a space") {
		for _, item := range n.Content {
			items = append(items, w.resolve(item))
		}
	}
	return items
}

// Word reports whether n is a single value. If not, it records the mistake.
func (w *Walker) Word(n *yaml.Node) bool {
	return w.is(n, yaml.ScalarNode, "expected one value, not a list or key: value. Put no space after a colon in a value")
}

// Words returns the single values of a list, or n if it is one.
func (w *Walker) Words(n *yaml.Node) []*yaml.Node {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = w.List(n)
	}
	return slices.DeleteFunc(items, func(item *yaml.Node) bool { return !w.Word(item) })
}

const noValue = "the value is missing: give one, or delete the line"

func (w *Walker) is(n *yaml.Node, kind yaml.Kind, otherwise string) bool {
	switch {
	case IsNull(n):
		w.Fail(n, noValue)
	case n.Kind != kind:
		w.Fail(n, "%s", otherwise)
	default:
		return true
	}
	return false
}

// IsNull reports whether n is a missing value: nothing, ~ or null.
func IsNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// resolve follows an alias. It refuses another program's tag, which the parser takes out of the value:
// "prefix: !shop/" would be empty, and "!ENV DIR" would be DIR.
func (w *Walker) resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	if !strings.HasPrefix(n.ShortTag(), "!!") {
		w.Fail(n, "a word that begins with ! is a YAML tag, which has no meaning here: delete it, or put the value between quotes")
	}
	return n
}
