package traceviewer

// This file answers OTLP's exporters.

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
)

var errBusy = errors.New("too many requests arrive at once; try again")

func (s *Server) exportHTTP(w http.ResponseWriter, r *http.Request) {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	decode, emptyAnswer := decodeProtobuf, ""
	if kind == "application/json" {
		decode, emptyAnswer = decodeJSON, "{}"
	} else if kind != "application/x-protobuf" {
		http.Error(w, fmt.Sprintf("the Content-Type is %.80q; send application/x-protobuf or application/json", kind), http.StatusUnsupportedMediaType)
		return
	}
	switch err := s.export(w, r, r.Header.Get("Content-Encoding"), decode); {
	case errors.Is(err, errBusy):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		w.Header().Set("Content-Type", kind)
		_, _ = io.WriteString(w, emptyAnswer)
	}
}

// exportGRPC serves OTLP's one method for traces. A grpc.Server would read and unpack requests before they have their turn.
func (s *Server) exportGRPC(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	fail := func(code codes.Code, err error) {
		w.Header().Set("Grpc-Status", fmt.Sprint(uint32(code)))
		w.Header().Set("Grpc-Message", url.PathEscape(err.Error()))
	}
	if r.URL.Path != "/opentelemetry.proto.collector.trace.v1.TraceService/Export" {
		fail(codes.Unimplemented, errors.New("raftlock trace receives only traces"))
		return
	}
	var prefix [5]byte // of a message: whether it is compressed, and its length
	packing := ""
	if _, err := io.ReadFull(r.Body, prefix[:]); err != nil {
		fail(codes.InvalidArgument, err)
		return
	} else if prefix[0] != 0 {
		packing = r.Header.Get("Grpc-Encoding")
	}
	switch err := s.export(w, r, packing, decodeProtobuf); {
	case errors.Is(err, errBusy):
		fail(codes.Unavailable, err)
	case err != nil:
		fail(codes.InvalidArgument, err)
	default:
		_, _ = w.Write(make([]byte, len(prefix))) // an empty message
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}
}

// export waits for the request's start and for its turn, and then reads and remembers its spans.
func (s *Server) export(w http.ResponseWriter, r *http.Request, packing string, decode func([]byte, *otlp.TracesData) error) (err error) {
	start := bufio.NewReaderSize(r.Body, streamBuffer)
	if _, err := start.Peek(streamBuffer); err != nil && err != io.EOF { // a sender that stalls here takes nobody's turn
		return err
	}
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-time.After(exportTimeout):
		return errBusy
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(exportTimeout)) // fails if the connection is gone
	var from io.Reader = start
	switch packing {
	case "", "identity":
	case "gzip":
		if from, err = gzip.NewReader(from); err != nil {
			return err
		}
	default:
		return fmt.Errorf("the compression is %.80q; use gzip or none", packing)
	}
	body, err := io.ReadAll(io.LimitReader(from, requestMax+1))
	if err != nil {
		return err
	} else if len(body) > requestMax {
		return errTooLarge
	}
	s.decoding.Lock()
	defer s.decoding.Unlock()
	received := &otlp.TracesData{}
	if err = decode(body, received); err == nil {
		s.add(received, time.Now())
	}
	return err
}
