package httpguard

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
)

// bufferedBytesMax is about how much of an answer net/http holds back. More goes out without a Flush.
const bufferedBytesMax = 4 << 10

// serveAdmitted calls next with ctx, which does not end with the caller. It passes the caller's
// departure on only after the body has broken off, or while the answer is a stream.
func serveAdmitted(ctx context.Context, next http.Handler, w http.ResponseWriter, r *http.Request) {
	// This also gives ctx a Done channel. Without one, httputil.ReverseProxy watches the connection.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	caller := r.Context()
	a := &answer{ResponseWriter: w, ctx: ctx}
	endWithCaller := sync.OnceFunc(func() {
		stop := context.AfterFunc(caller, func() {
			if !a.whole.Load() {
				cancel()
			}
		})
		context.AfterFunc(ctx, func() { stop() })
	})
	a.onStream = endWithCaller
	admitted := r.WithContext(ctx)
	if r.Body != nil && r.Body != http.NoBody {
		b := &body{ReadCloser: r.Body, onBreak: endWithCaller, length: -1}
		if r.ProtoMajor >= 2 && r.Header.Get("Content-Encoding") == "" { // middleware may decode the body
			b.length = r.ContentLength
		}
		admitted.Body = b
	}
	// In the original request, the server looks for uploaded files to delete, and middleware for the route.
	defer func() { r.MultipartForm, r.Pattern = admitted.MultipartForm, admitted.Pattern }()
	next.ServeHTTP(a, admitted)
}

// body reports that a request was only half sent.
type body struct {
	io.ReadCloser
	onBreak func()
	// After length bytes the body is whole, even if the stream is reset in place of its end. -1 means unknown.
	length, read int64
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, http.ErrBodyReadAfterClose) {
		if b.read == b.length {
			return n, io.EOF
		}
		b.onBreak()
	}
	return n, err
}

// answer reports that a handler sends its answer while it still runs.
type answer struct {
	http.ResponseWriter
	ctx      context.Context // the handler's
	onStream func()
	written  int
	// whole is true once the answer has its Content-Length. The caller can leave with it before the handler has written.
	whole atomic.Bool
}

func (a *answer) send() {
	a.whole.Store(a.Header().Get("Content-Length") == strconv.Itoa(a.written))
	a.onStream()
}

func (a *answer) Write(p []byte) (int, error) {
	if a.written += len(p); a.written > bufferedBytesMax {
		a.send()
	}
	return a.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (a *answer) Flush() { _ = a.FlushError() }

// FlushError is what http.ResponseController calls to flush.
func (a *answer) FlushError() error {
	a.send()
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker.
func (a *answer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	a.onStream()
	return http.NewResponseController(a.ResponseWriter).Hijack()
}

// CloseNotify reports the end of the handler's context. Gin's streams panic without this method.
func (a *answer) CloseNotify() <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(a.ctx, func() { closed <- true })
	return closed
}

// Unwrap lets http.ResponseController reach the server's writer.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }
