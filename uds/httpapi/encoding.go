package httpapi

import (
	"bytes"
	"encoding/binary"
	"mime"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/raftlock/raftlock/internal/surrogate"
)

// asUTF8 returns a body as UTF-8 without a byte-order mark. Editors and PowerShell often add a BOM.
// UTF-16 is detected by its BOM, or by the zero byte of the first character, which is ASCII in
// JSON. Other encodings are refused, because a misread name would address the wrong lock.
func asUTF8(body []byte, contentType string) ([]byte, error) {
	switch {
	case bytes.HasPrefix(body, []byte("\ufeff")):
		return body[len("\ufeff"):], nil
	case len(body) < 2:
		return body, nil
	case body[0] == 0xfe && body[1] == 0xff:
		return fromUTF16(body[2:], binary.BigEndian)
	case body[0] == 0xff && body[1] == 0xfe:
		return fromUTF16(body[2:], binary.LittleEndian)
	case body[0] == 0 && body[1] != 0:
		return fromUTF16(body, binary.BigEndian)
	case body[0] != 0 && body[1] == 0:
		return fromUTF16(body, binary.LittleEndian)
	case body[0] == 0x1f && body[1] == 0x8b:
		return nil, invalid("the body is compressed (gzip): send it uncompressed")
	}
	if charset := charsetOf(contentType); charset != "" && !ascii(body) {
		return nil, invalid("the Content-Type says that the body is in %s: send UTF-8", quoted(charset))
	}
	return body, nil
}

// charsetOf returns the encoding that a Content-Type names. It is empty for UTF-8, and
// if none is named.
func charsetOf(contentType string) string {
	_, params, err := mime.ParseMediaType(contentType)
	if charset := params["charset"]; err == nil && !strings.EqualFold(charset, "utf-8") && !strings.EqualFold(charset, "utf8") {
		return charset
	}
	return ""
}

func ascii(text []byte) bool {
	return !bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}

func fromUTF16(text []byte, order binary.ByteOrder) ([]byte, error) {
	if len(text)%2 != 0 {
		return nil, invalid("the body is UTF-16 and ends within a character: send it whole, or as UTF-8")
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16(text[2*i:])
	}
	runes := utf16.Decode(units)
	// Detect unpaired surrogates, which Decode silently replaces by U+FFFD.
	if !slices.Equal(utf16.Encode(runes), units) {
		return nil, invalid("the body is UTF-16 with half of a surrogate pair: write the character itself, or send UTF-8")
	}
	return []byte(string(runes)), nil
}

// checkEncoding rejects a body in which a JSON decoder would silently replace characters. Two
// different names could then become the same lock.
func checkEncoding(body []byte) error {
	if !utf8.Valid(body) {
		at := 0
		for {
			r, size := utf8.DecodeRune(body[at:])
			if r == utf8.RuneError && size == 1 {
				break
			}
			at += size
		}
		return invalid("the body is not UTF-8 (byte 0x%02x, %s): save or send it as UTF-8, not in Latin-1 or another code page", body[at], position(body, at))
	}
	if half, found := surrogate.Half(body); found {
		return invalid(`the body has half of a surrogate pair (\u%04x): write the character itself`, half)
	}
	return nil
}
