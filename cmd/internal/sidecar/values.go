//go:build linux || darwin

package sidecar

import (
	"encoding/csv"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/internal/typed"
)

// setting wraps a flag's value to accept common alternative spellings, from the command
// line, the environment or the file. Its errors quote the input and suggest a fix.
type setting struct {
	pflag.Value
	read func(string) (string, error) // turns a text into the form that Value accepts
	text string                       // the text that was given last; empty: the default
}

// Set implements pflag.Value.
func (s *setting) Set(text string) error {
	plain, err := s.read(tidy(text))
	if err != nil {
		return err
	}
	s.text = text
	return s.Value.Set(plain)
}

// acceptManyForms replaces the value of each flag by a setting, except for lists.
func acceptManyForms(s *pflag.FlagSet) {
	s.VisitAll(func(f *pflag.Flag) {
		if _, list := f.Value.(pflag.SliceValue); !list {
			f.Value = &setting{Value: f.Value, read: readerFor(f)}
		}
	})
}

func readerFor(f *pflag.Flag) func(string) (string, error) {
	switch f.Value.Type() {
	case "bool":
		return readBool
	case "int":
		return readInt
	case "duration":
		return func(text string) (string, error) {
			d, err := typed.Duration(text)
			return d.String(), err
		}
	case new(options.Delay).Type():
		return readDurationOrOff
	case new(options.Limit).Type():
		return readIntOrOff
	}
	if change := spellings[f.Name]; change != nil {
		return func(text string) (string, error) { return change(text), nil }
	}
	return func(text string) (string, error) { return text, nil }
}

// spellings maps a setting's name to the function that normalizes its value.
var spellings = map[string]func(string) string{
	"role":         strings.ToLower,
	"log-format":   strings.ToLower,
	"log-level":    func(text string) string { return strings.Replace(strings.ToLower(text), "warning", "warn", 1) },
	"socket":       withoutScheme,
	"admin-socket": withoutScheme,
	"http":         withoutHTTP,
	"metrics-addr": withoutHTTP,
	"bind":         func(text string) string { return strings.Trim(text, "[]") },
	"advertise":    func(text string) string { return strings.Trim(text, "[]") },
}

// withoutHTTP returns the host:port of a URL.
func withoutHTTP(text string) string {
	return strings.TrimSuffix(strings.TrimPrefix(text, "http://"), "/")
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
	if err != nil {
		return "", err
	}
	return strconv.FormatInt(number, 10), nil
}

func readIntOrOff(text string) (string, error) {
	if strings.EqualFold(text, "off") {
		return "off", nil
	}
	number, err := readInt(text)
	if err == nil && strings.HasPrefix(number, "-") {
		err = fmt.Errorf("%q is below zero", text)
	}
	if err != nil {
		return "", fmt.Errorf(`%w; "off" means no limit`, err)
	}
	return number, nil
}

func readDurationOrOff(text string) (string, error) {
	if strings.EqualFold(text, "off") {
		return "off", nil
	}
	d, err := typed.Duration(text)
	if err == nil && d < 0 {
		err = fmt.Errorf("%q is below zero", text)
	}
	if err != nil {
		return "", fmt.Errorf(`%w; "off" means never`, err)
	}
	return d.String(), nil
}

// words is the value of a flag that is a list of names or hosts. Items are
// separated by commas or spaces.
type words struct {
	to    *[]string
	given bool // the first Set replaces the default, later ones add to the list
}

// Set adds the words of a text to the list.
func (w *words) Set(text string) error {
	text = tidy(text)
	// Accept a YAML-style list in brackets, but leave an IPv6 address such as [::1] alone.
	if inner, ok := strings.CutPrefix(text, "["); ok {
		inner, ok = strings.CutSuffix(inner, "]")
		if _, err := netip.ParseAddr(inner); ok && err != nil && !strings.ContainsAny(inner, "[]") {
			text = inner
		}
	}
	r := csv.NewReader(strings.NewReader(text))
	r.LazyQuotes, r.TrimLeadingSpace, r.FieldsPerRecord = true, true, -1
	lines, err := r.ReadAll()
	if err != nil {
		return fmt.Errorf("%.60q is not a list: separate its words by commas, as in a,b: %w", text, err)
	}
	found := plainWords(slices.Concat(lines...))
	if w.given {
		found = append(*w.to, found...)
	}
	*w.to, w.given = found, true
	return nil
}

// plainWords splits the items into words. It leaves out empty ones, such as the one after
// a comma at the end.
func plainWords(items []string) []string {
	found := []string{}
	for _, item := range items {
		for word := range strings.FieldsFuncSeq(item, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
			if word = tidy(word); word != "" {
				found = append(found, word)
			}
		}
	}
	return found
}

// String returns "" for an empty list, so that help shows no default.
func (w *words) String() string { return strings.Join(*w.to, ",") }

// Type returns pflag's name for a list, which help shows as "strings".
func (*words) Type() string { return "stringSlice" }

// Append implements pflag.SliceValue.
func (w *words) Append(word string) error {
	*w.to = append(*w.to, plainWords([]string{word})...)
	return nil
}

// Replace implements pflag.SliceValue.
func (w *words) Replace(items []string) error { *w.to = plainWords(items); return nil }

// GetSlice implements pflag.SliceValue.
func (w *words) GetSlice() []string { return *w.to }
