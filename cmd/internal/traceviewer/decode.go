package traceviewer

// This file decodes an OTLP export request, which has the same format as TracesData.

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"unicode/utf8"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var errTooLarge = fmt.Errorf("the request has more than %d MiB, or about %d attributes; send fewer spans at once", requestMax>>20, itemsMax/2)

func decodeProtobuf(body []byte, into *otlp.TracesData) error {
	if countItems(body, into.ProtoReflect().Descriptor(), 0) > itemsMax {
		return errTooLarge
	}
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, into)
}

// countItems counts the messages and list entries in a message, as far as Unmarshal would read it.
func countItems(message []byte, kind protoreflect.MessageDescriptor, depth int) (items int) {
	for depth <= protowire.DefaultRecursionLimit {
		number, wire, n := protowire.ConsumeField(message)
		if n < 0 {
			break
		}
		if field := kind.Fields().ByNumber(number); field != nil && wire == protowire.BytesType && field.Message() != nil {
			_, _, tag := protowire.ConsumeTag(message)
			inner, _ := protowire.ConsumeBytes(message[tag:])
			items += 1 + countItems(inner, field.Message(), depth+1)
		} else if field != nil && field.IsList() {
			items++
		}
		message = message[n:]
	}
	return items
}

func decodeJSON(body []byte, into *otlp.TracesData) error {
	if !utf8.Valid(body) {
		return errors.New("the JSON is not UTF-8")
	}
	// Format refuses wrong JSON, of which protojson would take some uncounted. It also replaces half of a surrogate
	// pair, which Node.js sends for a text that was cut, and for which protojson would refuse all spans.
	if err := (*jsontext.Value)(&body).Format(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)); err != nil {
		return err
	}
	tokens := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))
	for items := 0; ; {
		inside, _ := tokens.StackIndex(tokens.StackDepth())
		token, err := tokens.ReadToken()
		if err != nil {
			break // the end
		}
		if inside == '[' || token.Kind() == '{' {
			if items++; items > itemsMax {
				return errTooLarge
			}
		}
	}
	err := protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, into)
	// OTLP's ids are hexadecimal, and protojson has read them as base64.
	repair := func(ids ...*[]byte) {
		for _, id := range ids {
			var wrong error
			if *id, wrong = hex.DecodeString(base64.StdEncoding.EncodeToString(*id)); wrong != nil && err == nil {
				err = errors.New("an id is not 16 or 32 hexadecimal digits")
			}
		}
	}
	for _, from := range into.ResourceSpans {
		for _, scope := range from.ScopeSpans {
			for _, s := range scope.Spans {
				repair(&s.TraceId, &s.SpanId, &s.ParentSpanId)
				for _, l := range s.Links {
					repair(&l.TraceId, &l.SpanId)
				}
			}
		}
	}
	return err
}
