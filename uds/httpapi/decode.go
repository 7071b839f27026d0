package httpapi

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/raftlock/raftlock/internal/typed"
)

const (
	bodyExample = `{"key":"jobs","ttl":"30s"}`
	encodings   = "send it uncompressed, as UTF-8 or as UTF-16 with a byte order mark"
)

// strict refuses unknown fields. Letter case, "_" and "-" in a field's name make no difference, because
// languages write names in different ways: "requestId" is request_id.
//
// Unlike encoding/json, this decoder also refuses repeated fields and invalid text, by which two names
// could become one lock.
var strict = json.JoinOptions(json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true))

// body is a pointer to the struct that has the fields of a request.
type body interface{ validate() error }

// decode reads the body of a request into b. It reads to the end, because net/http detects a client's
// disconnect only after that.
func decode(w http.ResponseWriter, r *http.Request, b body) error {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyBytesMax))
	switch _, large := errors.AsType[*http.MaxBytesError](err); {
	case large:
		return failure{http.StatusRequestEntityTooLarge, invalid("the body has more than %d KiB: send less", bodyBytesMax>>10)}
	case err != nil:
		return invalid("the body cannot be read (%v): send it again", err)
	}
	clearReadDeadline(w)
	if err := checkCharset(string(raw), r.Header.Get("Content-Type")); err != nil {
		return err
	}
	return parse(raw, b)
}

// checkCharset refuses a body whose characters mean something else in the charset of its Content-Type.
// A byte order mark overrides that charset.
func checkCharset(raw, contentType string) error {
	// JSON begins with an ASCII character, so anything else at the start is a mark.
	if strings.IndexFunc(raw, func(r rune) bool { return r >= utf8.RuneSelf }) <= 0 {
		return nil
	}
	_, params, _ := mime.ParseMediaType(contentType) // an invalid type names no charset
	switch strings.ToLower(params["charset"]) {
	case "", "utf-8", "utf8":
		return nil
	}
	return invalid("the Content-Type says that the body is in %s: send UTF-8", quoted(params["charset"]))
}

func parse(raw []byte, b body) error {
	text := typed.Text(string(raw))
	// Only in UTF-8 is U+FFFD surely what the caller wrote.
	if at := strings.Index(text, "\ufffd"); at >= 0 && !utf8.Valid(raw) {
		return invalid("the body has a damaged character (%s): %s", position(text, at), encodings)
	}
	if err := json.Unmarshal([]byte(text), b, strict); err != nil {
		return undecodable(err, text, b)
	}
	return b.validate()
}

// undecodable turns an error of the decoder into a refusal that names the field or the place.
func undecodable(err error, text string, b body) error {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		place := position(text, int(syntax.ByteOffset))
		switch {
		case errors.Is(err, jsontext.ErrDuplicateName):
			return invalid("%s: appears twice; give it only once", quoted(syntax.JSONPointer.LastToken()))
		case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
			return invalid("the body is not UTF-8 (%s): %s", place, encodings)
		}
		return invalid("the body is not JSON (%s): %v. It must be an object, such as %s", place, syntax.Err, bodyExample)
	}
	wrong, ok := errors.AsType[*json.SemanticError](err)
	if !ok || wrong.JSONPointer == "" {
		return invalid("the body must be a JSON object, such as %s", bodyExample)
	}
	field := wrong.JSONPointer.LastToken()
	if wrong.JSONPointer.Parent() != "" {
		field = "metadata " + quoted(field)
	}
	switch {
	case errors.Is(err, json.ErrUnknownName):
		return invalid("%s: this request has no such field; it takes %s", quoted(field), strings.Join(fieldsOf(b), ", "))
	case wrong.Err != nil:
		return invalid("%s: %v", field, wrong.Err)
	case wrong.GoType.Kind() == reflect.Map:
		return invalid(`%s: must be an object with string values, such as {"host":"db1"}`, field)
	}
	return invalid("%s: must be a string, so write it in quotes", field)
}

// fieldsOf returns the names of the fields that a request may have.
func fieldsOf(b body) (fields []string) {
	for field := range reflect.TypeOf(b).Elem().Fields() {
		fields = append(fields, field.Tag.Get("json"))
	}
	return fields
}

// position converts a byte offset to a line and a column, both counted from 1.
func position(text string, at int) string {
	before := text[:min(at, len(text))]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Sprintf("line %d, column %d", strings.Count(before, "\n")+1, column)
}

// quoted returns a caller's text in quotes for an error message, cut short if it is
// long.
func quoted(s string) string {
	const shown = 40
	if len(s) > shown {
		s = strings.ToValidUTF8(s[:shown], "") + "..."
	}
	return fmt.Sprintf("%q", s)
}
