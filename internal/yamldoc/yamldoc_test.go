package yamldoc

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

func encodings(text string) (all []string) {
	for _, text := range []string{text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r")} {
		little, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(text)))
		big, _ := binary.Append(nil, binary.BigEndian, utf16.Encode([]rune(text)))
		all = append(all, text, string(little), string(big))
	}
	return all
}

func TestEveryEncodingGivesTheSameValue(t *testing.T) {
	const value = "Büro\u00a0𝄞"
	for _, text := range encodings("---\n---\nkey: " + value + "\n---\n") {
		if root, err := (Format{}).Parse("f", text); err != nil || root.Content[1].Value != value {
			t.Errorf("%q: got %+v, %v", text, root, err)
		}
	}
}

func TestEveryEncodingGivesTheSameError(t *testing.T) {
	format := Format{Typos: []Typo{NewTypo(`@`, "has an at sign")}}
	for file, want := range map[string]string{
		"a:\n\tb: c\n":      `f:2: "b: c" begins with a tab`,
		"```\na: b\n":       "f:1: \"```\" is Markdown",
		"a: b\nc:\u00a0d\n": `f:2: "c:\u00a0d" has a no-break space`,
		"a: b\nc: \x00\n":   `f:2: "c: \x00" is not UTF-8`,
		"a: @b\n":           `f:1: "a: @b" has an at sign`,
		"a: b\nc: d: e\n":   "f:2: this is not valid YAML near here: mapping values",
		"a: b\n---\nc: d\n": "f:2: a second document begins",
	} {
		for _, text := range encodings(file) {
			if _, err := format.Parse("f", text); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", text, err, want)
			}
		}
	}
}

// Without its last character, "50" would mean 5.
func TestDamagedUTF16IsRefused(t *testing.T) {
	for _, text := range []string{"\xff\xfe\n\x005\x000", "\xff\xfe\n\x00\x00\xd8\n\x00"} {
		if _, err := (Format{}).Parse("f", text); err == nil || !strings.Contains(err.Error(), "f:2: the line has an incomplete UTF-16") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestValidLinesAreNotBlamed(t *testing.T) {
	if err := (Format{}).FindTypo("f", "# a\n\t\n# b\nname: 東\u3000京\n"); err != nil {
		t.Error(err)
	}
}

func TestSecretLineIsNotShown(t *testing.T) {
	if _, err := (Format{Secret: true}).Parse("f", "a:\n\tb: secret\n"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v", err)
	}
}

// An empty document is a valid tenants file, but a file without any may be half written.
func TestEmptyDocumentDiffersFromNone(t *testing.T) {
	for text, none := range map[string]bool{"": true, "# a comment\n": true, "---\n": false, "---\n---\n": false} {
		if root, err := (Format{}).Parse("f", text); err != nil || !IsEmpty(root) || (root == nil) != none {
			t.Errorf("%q: got %+v, %v", text, root, err)
		}
	}
}
