// Package markdown reads the fenced code blocks of a page, for tests that run or check them.
// It knows only what our pages use: fences of three backticks, which are not nested.
package markdown

import (
	"regexp"
	"strings"
)

// A Block is one fenced part of a page.
type Block struct {
	Line     int      // of the opening fence, counted from 1
	Language string   // the word after the opening fence
	Marks    []string // the HTML comments right before the block, without <!-- and -->
	Text     string   // the lines between the fences, without the indentation of the fence
}

// RunBy returns the test that the block's mark "run by:" names, or "".
func (b Block) RunBy() string {
	for _, mark := range b.Marks {
		if test, ok := strings.CutPrefix(mark, "run by: "); ok {
			return test
		}
	}
	return ""
}

var comment = regexp.MustCompile(`^<!-- (.*) -->$`)

// Blocks returns the blocks of a text. It leaves out one that is never closed.
func Blocks(text string) (all []Block) {
	var marks []string
	var open *Block
	var indent string
	for i, line := range strings.Split(text, "\n") {
		trimmed := strings.TrimSpace(line)
		language, isFence := strings.CutPrefix(trimmed, "```")
		switch {
		case open != nil && isFence:
			all = append(all, *open)
			open = nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent) + "\n"
		case isFence:
			open = &Block{Line: i + 1, Language: language, Marks: marks}
			indent, _, _ = strings.Cut(line, "`")
			marks = nil
		case comment.MatchString(trimmed):
			marks = append(marks, comment.FindStringSubmatch(trimmed)[1])
		default:
			marks = nil
		}
	}
	return all
}
