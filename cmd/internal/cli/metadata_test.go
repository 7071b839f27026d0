package cli

import (
	"encoding/csv"
	"maps"
	"strings"
	"testing"
)

func TestMetadataFlag(t *testing.T) {
	type pairs = map[string]string
	longest := "a=1\n" + strings.Repeat("x", metadataBytesMax-len("na=1\n"))
	for _, c := range []struct {
		text    string
		want    pairs
		warning string
	}{
		{`n=Revert "fix"`, pairs{"n": `Revert "fix"`}, ""},
		{`n=mode="fast"`, pairs{"n": `mode="fast"`}, ""},
		{"n=set a=3, then go", pairs{"n": "set a=3, then go"}, ""},
		{"n=a=1\r\n\r\nmore\r\n", pairs{"n": "a=1\r\n\r\nmore"}, ""},
		{"n=a=1\r", pairs{"n": "a=1"}, ""},
		{"n=a\r", pairs{"n": "a\r"}, ""},
		{`"n=a"`, pairs{"n": "a"}, ""},
		{"\"n=a,b=\"\"2\"\"\nmore\"", pairs{"n": "a,b=\"2\"\nmore"}, ""},
		{"a=1, b=2,a=1", pairs{"a": "1", "b": "2"}, ""},
		{"a=1,b=2\n", pairs{"a": "1", "b": "2"}, ""},
		{"a=1,b=2\nmore", pairs{"a": "1", "b": "2"}, `after that of "b" are left out`},
		{"n=" + longest, pairs{"n": longest}, ""},
		{"n=" + longest + "x", pairs{"n": "a=1"}, "at most 4096, got 4097"},
		{"n=a=1\n\xff", pairs{"n": "a=1"}, "not valid UTF-8"},
	} {
		m := metadataFlag{}
		err := m.Set(c.text)
		got, warning := m.merge(nil)
		if err != nil || !maps.Equal(got, c.want) || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%.40q: %.40q, %q, %v", c.text, got, warning, err)
		}
	}
}

// Scripts rely on what pflag's parser accepts. This compares ours with it on all short texts.
func TestMetadataKeepsWhatScriptsRelyOn(t *testing.T) {
	const alphabet, lengthMax = "a=,\"\r\n", 6
	var extend func(text string)
	extend = func(text string) {
		compareWithPflag(t, text)
		if len(text) < lengthMax {
			for _, c := range alphabet {
				extend(text + string(c))
			}
		}
	}
	extend("")
}

// readAsBefore reads a text as StringToString of pflag v1.0 does. Later versions refuse a list that more lines follow.
func readAsBefore(text string) (read map[string]string, refused, twoValues bool) {
	fields := []string{strings.Trim(text, `"`)}
	if strings.Count(text, "=") > 1 {
		var err error
		if fields, err = csv.NewReader(strings.NewReader(text)).Read(); err != nil {
			return nil, true, false
		}
	}
	read = map[string]string{}
	for _, field := range fields {
		key, value, isPair := strings.Cut(field, "=")
		if !isPair {
			return nil, true, false
		}
		if earlier, given := read[key]; given && earlier != value {
			twoValues = true
		}
		read[key] = value
	}
	return read, false, twoValues
}

func compareWithPflag(t *testing.T, text string) {
	old, refused, twoValues := readAsBefore(text)
	m := metadataFlag{}
	if err := m.Set(text); (err == nil) != (strings.Contains(text, "=") && !twoValues) {
		t.Fatalf("%q: %v", text, err)
	} else if twoValues {
		return
	}
	got, _ := m.merge(nil)
	line := strings.Trim(text, "\r\n")
	if !maps.Equal(got, old) {
		lostText := len(old) == 1 && text[0] != '"' && (strings.HasSuffix(text, `"`) || strings.Contains(line, "\n"))
		for key, value := range got {
			if (!refused && !lostText) || strings.Trim(key+"="+value, "\r\n") != line {
				t.Fatalf("%q: got %q, but pflag reads %q", text, got, old)
			}
		}
	}
	withoutRoom, _ := m.merge(fullMetadata)
	delete(withoutRoom, "full")
	if !refused && !maps.Equal(withoutRoom, old) {
		t.Fatalf("%q without room: got %q, but pflag reads %q", text, withoutRoom, old)
	}
}

var fullMetadata = map[string]string{"full": strings.Repeat("x", metadataBytesMax)}

func TestAllCommandsReadMetadataAlike(t *testing.T) {
	for _, cmd := range commandTree(newRoot()) {
		if f := cmd.Flag("metadata"); f != nil {
			if _, ok := f.Value.(*metadataFlag); !ok {
				t.Errorf("%s --metadata is a %T, want a metadataFlag", cmd.CommandPath(), f.Value)
			}
		}
	}
}

// The text alone would fit, but run adds metadata of its own.
func TestLongMetadataDoesNotStopAJob(t *testing.T) {
	_, socket := startAgent(t)
	p := start(t, socket, "run", "--metadata", "note=a=1\n"+strings.Repeat("x", metadataBytesMax-10), "a", "--", "true")
	p.exits(0)
	p.says(`--metadata "note" is cut to 3 bytes`)
}
