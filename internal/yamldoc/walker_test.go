package yamldoc

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"
)

// savedForms returns a text as editors save it.
func savedForms(text string) []string {
	all := []string{text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r")}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		raw, _ := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+all[2])))
		all = append(all, string(raw))
	}
	return all
}

// readWords returns the words of a file with the keys a and b. Only b may be empty.
func readWords(text string) (words []string, err error) {
	w, root, err := Parse("f", text)
	if err != nil {
		return nil, err
	}
	w.Normalize = strings.ToLower
	add := func(n *yaml.Node) {
		for _, word := range w.Words(n) {
			words = append(words, word.Value)
		}
	}
	w.Fields(root, Fields{"a": add, "b": add}, "b")
	return words, w.Err()
}

func TestValidFiles(t *testing.T) {
	for file, want := range map[string]string{
		"---\n---\na: Büro\u00a0𝄞\n---\n": "Büro\u00a0𝄞",
		"# nothing\n":                     "",
		"a: !!str 1\nb: '!x'\n":           "1 !x",
		"--- !!null\na: x\n":              "x",
		"#\na: xy\ufeff\nb: z\n":          "xy\ufeff z",
		"A: x\nb:\n":                      "x",
		"a: &x y\nb: [*x, z]\n":           "y y z",
	} {
		for _, text := range savedForms(file) {
			if got, err := readWords(text); err != nil || strings.Join(got, " ") != want {
				t.Errorf("%q: got %q, %v", text, got, err)
			}
		}
	}
}

func TestErrorsNameTheLineAndNoSecret(t *testing.T) {
	for file, want := range map[string][2]string{
		"a:\n\tb: secret\n":                              {"f:2: this is not valid YAML", `"\t"`},
		"a: b\nb:\u00a0secret\n":                         {"f:2: this is not valid YAML", `"\u00a0"`},
		"a:\u00a0secret\n\nb: x\n":                       {"f:3: this is not valid YAML", "Line 1 has"},
		"a: x\n\nb: *secret\n":                           {"f:3: this is not valid YAML", "unknown anchor"},
		"#\na:\n  - x\n  - y\n b: z\n":                   {"f:5: this is not valid YAML"},
		"#\na: 'secret\n\nb: x\nc: x\n":                  {"f:2: this is not valid YAML"},
		"#\na: [x\n\n#\nb: y\nc: z\n":                    {"f:2: this is not valid YAML"},
		"#\na:\n  - x\n  - y\n - z\n\n#\n#\n\n#\nb: x\n": {"f:5: this is not valid YAML"},
		"a: x\nb: \x01\nc: x\n":                          {"f:2: this is not valid YAML"},
		"a: x\nb: &secret [*secret]\n":                   {"f:2: an alias is inside the value that it repeats"},
		"a: x\nb: y\u2028z\nc: x\n":                      {"f:2: this is not valid YAML", `"\u2028"`},
		"a: b\nb: \x00\n":                                {"f:2: the line is not UTF-8"},
		"a: b\n---\nb: d\n":                              {"f:2: a second document begins"},
		"secret\n":                                       {"f:1: expected lines of the form key: value"},
		"a: x\nc: secret\n":                              {`f:2: unknown key "c": the keys here are a, b`},
		"{key=secret}":                                   {`f:1: unknown key "key=..."`},
		"rlt_secretsecret: x":                            {`f:1: unknown key "rlt_..."`},
		"a: x\nA: secret\n":                              {"f:2: A: given twice, first in line 1"},
		"b: x\na:\n":                                     {"f:2: a: the value is missing"},
		"a:\n- x\n-\n":                                   {"f:3: a: the value is missing"},
		"a: {x: secret}":                                 {"f:1: a: expected one value"},
		"a: !secret/\n":                                  {"f:1: a: a word that begins with ! is a YAML tag"},
		"a:\n- x\n- !ENV secret\n":                       {"f:3: a: a word that begins with ! is a YAML tag"},
		"[a]: x":                                         {"f:1: a key must be a word"},
	} {
		for _, text := range savedForms(file) {
			_, err := readWords(text)
			if got := fmt.Sprint(err); !strings.HasPrefix(got, want[0]) || !strings.Contains(got, want[1]) || strings.Contains(got, "secret") {
				t.Errorf("%q: got %v, want %q", text, err, want)
			}
		}
	}
}

// Without its last character, "50" would mean 5.
func TestDamagedTextIsRefused(t *testing.T) {
	for _, text := range []string{"\xff\xfe\n\x005\x000", "\xff\xfe\n\x00\x00\xd8\n\x00", "\n# B\xfcro", "\n\x00a\x00"} {
		if _, _, err := Parse("f", text); !strings.HasPrefix(fmt.Sprint(err), "f:2: the line is not UTF-8") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestErrorsAreCapped(t *testing.T) {
	_, err := readWords(strings.Repeat("a: x\n", 101))
	if lines := strings.Split(fmt.Sprint(err), "\n"); len(lines) != 11 || lines[10] != "f: and 90 more" {
		t.Errorf("got %v", err)
	}
}

// Templates write JSON in one line. To word all these errors would take minutes.
func TestManyErrorsInOneLine(t *testing.T) {
	_, err := readWords("a: [" + strings.Repeat("[],", 100_000) + "]")
	if !strings.HasSuffix(fmt.Sprint(err), "f: and 99990 more") {
		t.Errorf("got %v", err)
	}
}
