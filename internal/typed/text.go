package typed

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Text returns the content of a file or a request as Unix tools would have saved it. It decodes UTF-16
// with a byte order mark, as PowerShell writes it, removes any mark, and ends lines with \n.
//
// Damaged UTF-16 becomes U+FFFD, and invalid UTF-8 stays as it is. The caller must refuse both.
func Text(content string) string {
	text, _, _ := transform.String(unicode.BOMOverride(transform.Nop), content) // neither decoder fails
	return lineEnds.Replace(text)
}
