package uds

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Limits on what it costs to tell clients why they are not served.
const (
	// refusalsMax is how many are told at the same time. One more replaces the oldest.
	refusalsMax = 32
	// refusalTimeout is how long one has to send its request and to read the answer.
	refusalTimeout = 2 * time.Second
	// refusalBytesMax is how much is read from one. It fits the largest JSON request.
	refusalBytesMax = 128 << 10
)

// headerTableBytes is the initial size of HTTP/2's table for header compression.
const headerTableBytes = 4096

// refuse answers the first request on a connection with RATE_LIMITED, in the client's protocol,
// and closes the connection within the timeout. That reason tells every client that nothing was
// applied, and that its session lives on. Errors are ignored: the client then finds the connection
// closed. See refusalOf for the exception.
func (r refusals) refuse(n net.Conn, why error, timeout time.Duration) {
	r("connection", reasonRateLimited)
	defer func() { _ = n.Close() }()
	_ = n.SetDeadline(time.Now().Add(timeout))
	in := bufio.NewReader(io.LimitReader(n, refusalBytesMax))
	first, err := in.Peek(3)
	switch {
	case err != nil:
		return
	case string(first) == "PRI":
		refuseGRPC(n, in, why)
	case strings.IndexByte(linesFirstBytes, first[0]) >= 0:
		refuseLines(n, why)
	default:
		refuseHTTP(n, in, why)
	}
	// Let the client close first. One whose write fails reports that, and does not read the answer.
	if u, err := asUnixConn(n); err == nil {
		_ = u.CloseWrite()
	} else if tcp, ok := n.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, in)
}

// refuseLines says "reach", and not "bye", on which a client that resumes would drop its locks.
func refuseLines(w io.Writer, why error) {
	_, _ = fmt.Fprintf(w, `{"op":"reach","reason":%q,"message":%s}`+"\n", reasonRateLimited, jsonText(why))
}

// jsonText returns an error's message as a JSON string.
func jsonText(err error) []byte {
	text, _ := json.Marshal(err.Error()) // a string always can be encoded
	return text
}

// refuseHTTP answers as package httpapi would.
func refuseHTTP(w io.Writer, in *bufio.Reader, why error) {
	request, err := http.ReadRequest(in)
	if err != nil {
		return
	}
	body := fmt.Sprintf(`{"success":false,"error":{"reason":%q,"message":%s,"applied":"no"}}`+"\n", reasonRateLimited, jsonText(why))
	response := http.Response{
		StatusCode: http.StatusTooManyRequests, ProtoMajor: 1, ProtoMinor: 1, Request: request, Close: true,
		Header:        http.Header{"Content-Type": {"application/json"}, "X-Content-Type-Options": {"nosniff"}, "Retry-After": {"1"}},
		ContentLength: int64(len(body)), Body: io.NopCloser(strings.NewReader(body)),
	}
	_ = response.Write(w)
}

// refuseGRPC ends the first call with a status. GOAWAY then makes the client send its other calls
// on a new connection. A grpc.Server would need several goroutines, and serve any number of calls.
func refuseGRPC(w io.Writer, in *bufio.Reader, why error) {
	frames := http2.NewFramer(w, in)
	frames.SetMaxReadFrameSize(frameBytesMax)
	frames.ReadMetaHeaders, frames.MaxHeaderListSize = hpack.NewDecoder(headerTableBytes, nil), refusalBytesMax
	if _, err := in.Discard(len(http2.ClientPreface)); err != nil || frames.WriteSettings() != nil {
		return
	}
	for {
		f, err := frames.ReadFrame()
		if err != nil {
			return
		}
		switch f := f.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				_ = frames.WriteSettingsAck()
			}
		case *http2.MetaHeadersFrame:
			answer := trailers(refusalOf(f.PseudoValue("path"), why))
			_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: f.StreamID, BlockFragment: answer, EndHeaders: true, EndStream: true})
			_ = frames.WriteGoAway(f.StreamID, http2.ErrCodeNo, nil)
			return
		}
	}
}

// refusalOf returns the error for a gRPC method. The SDKs give up a plain request on RATE_LIMITED,
// which would cost a holder its lock. So a renewal or a release gets the status of a broken
// connection, after which they try again until their deadline.
func refusalOf(method string, why error) error {
	if method == api.RaftLock_Renew_FullMethodName || method == api.RaftLock_Release_FullMethodName {
		return status.Error(codes.Unavailable, why.Error())
	}
	return rateLimited(why)
}

// trailers encodes a gRPC response that has only an error.
func trailers(err error) []byte {
	st := status.Convert(err)
	details, _ := proto.Marshal(st.Proto()) // without them, the client still has the message
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range []hpack.HeaderField{
		{Name: ":status", Value: "200"},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "grpc-status", Value: strconv.Itoa(int(st.Code()))},
		{Name: "grpc-message", Value: url.PathEscape(st.Message())},
		{Name: "grpc-status-details-bin", Value: base64.RawStdEncoding.EncodeToString(details)},
	} {
		_ = encoder.WriteField(field) // a bytes.Buffer does not fail
	}
	return block.Bytes()
}
