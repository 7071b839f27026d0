//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/typed"
)

// setting wraps the value of a flag that is no list, so that a text means the same on the command line, in
// a variable and in the file.
type setting struct {
	pflag.Value
	name string
	text string // the text that was given last; empty: the default
}

// wrapSettings replaces the value of each flag by a setting, except for lists.
func wrapSettings(s *pflag.FlagSet) {
	s.VisitAll(func(f *pflag.Flag) {
		if _, isList := f.Value.(*list); !isList {
			f.Value = &setting{Value: f.Value, name: f.Name}
		}
	})
}

// secret matches a cluster key, a login token, a ServiceAccount token or a private key. No setting takes one,
// and errors, warnings and config show would print it.
var secret = regexp.MustCompile(`rlk1:[\w-]{20}|rlt_[A-Z2-7]{26}|eyJ[\w-]+\.eyJ|PRIVATE KEY-----`)

var errSecret = errors.New("the value is a key or token: save it in a file, and give that file's path as key-file, token-file, tls-key or tenants-key")

// Set implements pflag.Value.
func (s *setting) Set(text string) (err error) {
	s.text, text = text, tidy(text)
	switch {
	case secret.MatchString(text):
		err = errSecret
	case s.Type() == "bool":
		text, err = readBool(text)
	case s.Type() == "int":
		text, err = readInt(text)
	case s.name == "role", s.name == "log-format":
		text = strings.ToLower(text)
	case s.name == "log-level":
		text = strings.Replace(strings.ToLower(text), "warning", "warn", 1)
	case isSocket(s.name):
		text = withoutScheme(text)
	}
	if err != nil {
		return err
	}
	return s.Value.Set(text)
}

// withoutScheme strips gRPC's "unix:" or "unix://" prefix from a socket address.
func withoutScheme(socket string) string {
	path, found := strings.CutPrefix(socket, "unix:")
	if !found {
		return socket
	}
	return strings.TrimPrefix(path, "//")
}

// quotes lists pairs of quotation marks that get into a value by mistake. "docker run
// --env-file" passes quotes literally, and word processors insert curly ones.
var quotes = []string{`""`, `''`, "“”", "„“", "‘’", "«»"}

// tidy removes white space around the text, and one pair of quotation marks around all of
// it.
func tidy(text string) string {
	text = strings.TrimSpace(strings.Trim(strings.TrimSpace(text), "\u200b\ufeff"))
	for _, pair := range quotes {
		q := []rune(pair)
		if inner, ok := strings.CutPrefix(text, string(q[0])); ok {
			if inner, ok := strings.CutSuffix(inner, string(q[1])); ok && !strings.ContainsAny(inner, pair) {
				return strings.TrimSpace(inner)
			}
		}
	}
	return text
}

func readBool(text string) (string, error) {
	switch strings.ToLower(text) {
	case "true", "t", "yes", "y", "on", "1":
		return "true", nil
	case "false", "f", "no", "n", "off", "0":
		return "false", nil
	}
	return "", fmt.Errorf("%.40q is neither true nor false: write one of these", text)
}

func readInt(text string) (string, error) {
	number, err := typed.Int(text)
	return strconv.FormatInt(number, 10), err
}

// list is the value of a flag that takes several items. Each Set adds to them.
type list struct {
	to *[]string
	// pairs means that the items are label=text, and may contain spaces. Other items are single words.
	pairs bool
}

// Set adds the items of a text, which are separated by commas or line breaks.
func (l *list) Set(text string) (err error) {
	text = tidy(text)
	if found := bracketed.FindStringSubmatch(text); found != nil && !l.pairs {
		if _, notAnAddress := netip.ParseAddr(found[1]); notAnAddress != nil { // as [::1] is
			text = found[1]
		}
	}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		err = cmp.Or(err, l.add(item))
	}
	return err
}

// bracketed matches a list as YAML and Helm's templates write it: [a, b] or [a b].
var bracketed = regexp.MustCompile(`^\[([^\[\]]*)\]$`)

// add adds one pair, or all words of an item. A pair without "=" is left for the validation to refuse.
func (l *list) add(item string) error {
	if item = tidy(item); secret.MatchString(item) {
		return errSecret
	}
	if l.pairs {
		if label, text, paired := strings.Cut(item, "="); paired {
			item = tidy(label) + "=" + tidy(text)
		}
		if item != "" {
			*l.to = append(*l.to, item)
		}
		return nil
	}
	for word := range strings.FieldsSeq(strings.ReplaceAll(item, ",", " ")) {
		if word = tidy(word); strings.Contains(word, `"`) {
			return fmt.Errorf("%.60q has a quotation mark: write the items without, as in a,b", word)
		} else if word != "" {
			*l.to = append(*l.to, word)
		}
	}
	return nil
}

// String returns "" for an empty list, so that help shows no default.
func (l *list) String() string { return strings.Join(*l.to, ",") }

// Type returns pflag's name for a list, which help shows as "strings".
func (*list) Type() string { return "stringSlice" }
