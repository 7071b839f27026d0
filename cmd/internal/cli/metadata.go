package cli

import (
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// metadataBytesMax is the cluster's limit on the keys and values of one acquire.
const metadataBytesMax = 4 << 10

// metadataFlag is the value of --metadata. Scripts rely on the lists and quoted pairs of pflag v1.0's
// StringToString, so it reads those in the same way. Any other text is one pair, which stays whole.
type metadataFlag map[string]metadataValue

// metadataValue has two readings of a value, which are usually equal.
type metadataValue struct {
	whole string
	// short is the reading of StringToString, without final quotes or later lines. It is used if the
	// cluster would refuse the whole value, so that a long commit message does not stop a job.
	short string
	// linesDropped is true for the last pair of a list that more lines follow.
	linesDropped bool
}

func (m *metadataFlag) addTo(f *pflag.FlagSet, purpose string) {
	*m = metadataFlag{}
	f.Var(m, "metadata", purpose+`; repeatable; a=1,b=2 is two pairs, and '"a=1,b=2"' is one`)
}

func (m metadataFlag) String() string { return "" }

func (m metadataFlag) Type() string { return "stringToString" }

func (m metadataFlag) Set(text string) error {
	switch strings.Count(text, "=") {
	case 0:
		return errors.New("it must be formatted as key=value")
	case 1:
		unquoted := strings.Trim(text, `"`)
		if text[0] == '"' {
			text = unquoted
		}
		return m.setPair(text, unquoted, false)
	}
	pairs, moreLines := csvPairs(text)
	// As in CSV, empty lines at the start and the final line ending do not count.
	text = strings.TrimSuffix(strings.TrimSuffix(strings.TrimLeft(text, "\r\n"), "\n"), "\r")
	switch {
	case pairs == nil:
		return m.setPair(text, text, false)
	case len(pairs) == 1 && moreLines && text[0] != '"':
		return m.setPair(text, pairs[0], false)
	}
	for i, pair := range pairs {
		if err := m.setPair(pair, pair, moreLines && i == len(pairs)-1); err != nil {
			return err
		}
	}
	return nil
}

// setPair stores the two readings of one key=value. Spaces around the key, as in "a=1, b=2", do not count.
func (m metadataFlag) setPair(wholePair, shortPair string, linesDropped bool) error {
	key, short, _ := strings.Cut(shortPair, "=")
	_, whole, _ := strings.Cut(wholePair, "=")
	key = strings.Trim(key, " ")
	if earlier, given := m[key]; given && earlier.whole != whole {
		return fmt.Errorf("the key %.40q has two values, %.40q and %.40q: give it once", key, earlier.whole, whole)
	}
	m[key] = metadataValue{whole, short, linesDropped}
	return nil
}

// csvPairs returns the fields of the first CSV record in text, or nil unless all of them are pairs.
func csvPairs(text string) (pairs []string, moreLines bool) {
	r := csv.NewReader(strings.NewReader(text))
	pairs, err := r.Read()
	if err != nil || slices.ContainsFunc(pairs, func(pair string) bool { return !strings.Contains(pair, "=") }) {
		return nil, false
	}
	return pairs, strings.Trim(text[r.InputOffset():], "\r\n") != ""
}

// merge returns the defaults together with the flag's pairs, which override them. The warning is
// empty unless some text is left out.
func (m metadataFlag) merge(defaults map[string]string) (metadata map[string]string, warning string) {
	metadata = map[string]string{}
	maps.Copy(metadata, defaults)
	for key, v := range m {
		metadata[key] = v.short
	}
	var warnings []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		v := m[key]
		switch size := metadataSize(metadata) - len(v.short) + len(v.whole); {
		case v.linesDropped:
			warnings = append(warnings, fmt.Sprintf("--metadata is read as a list of pairs, so the lines after that of %q are left out (see docs/shell-reference.md#metadata)", key))
		case v.whole == v.short:
		case size > metadataBytesMax:
			warnings = append(warnings, fmt.Sprintf("--metadata %q is cut to %d bytes, because all metadata must have at most %d, got %d", key, len(v.short), metadataBytesMax, size))
		case !utf8.ValidString(v.whole):
			warnings = append(warnings, fmt.Sprintf("--metadata %q is cut to %d bytes, because it is not valid UTF-8", key, len(v.short)))
		default:
			metadata[key] = v.whole
		}
	}
	return metadata, strings.Join(warnings, "; ")
}

// mergeAndWarn is like merge, but prints the warning.
func (m metadataFlag) mergeAndWarn(cmd *cobra.Command, defaults map[string]string) map[string]string {
	metadata, warning := m.merge(defaults)
	warn(cmd, warning)
	return metadata
}

// metadataSize returns the bytes that count against metadataBytesMax.
func metadataSize(metadata map[string]string) (size int) {
	for key, value := range metadata {
		size += len(key) + len(value)
	}
	return size
}
