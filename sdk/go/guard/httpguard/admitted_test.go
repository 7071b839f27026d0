package httpguard_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
)

func guarded(next http.HandlerFunc) http.Handler {
	return httpguard.Handler(guard.InMemory(), httpguard.Always("report"), next)
}

func put(ctx context.Context, token uint64, body io.Reader) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPut, "/", body)
	httpguard.SetToken(r.Header, token)
	return r
}

func TestWhichHandlersEndWithTheirCaller(t *testing.T) {
	sendOfLength := func(length, text string) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", length)
			_, _ = io.WriteString(w, text)
			w.(http.Flusher).Flush()
		}
	}
	for name, c := range map[string]struct {
		body  io.Reader
		begin func(http.ResponseWriter, *http.Request)
		ends  bool
	}{
		"no body":     {nil, func(http.ResponseWriter, *http.Request) {}, false},
		"unread body": {strings.NewReader("a"), func(http.ResponseWriter, *http.Request) {}, false},
		"whole body":  {strings.NewReader("a"), func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) }, false},
		"buffered":    {nil, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "saving") }, false},
		"half a body": {iotest.ErrReader(io.ErrUnexpectedEOF), func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) }, true},
		"flushed":     {nil, func(w http.ResponseWriter, _ *http.Request) { w.(http.Flusher).Flush() }, true},
		"controller":  {nil, func(w http.ResponseWriter, _ *http.Request) { _ = http.NewResponseController(w).Flush() }, true},
		"long answer": {nil, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 5000)) }, true},
		"half sent":   {nil, sendOfLength("4", "ok"), true},
		"all sent":    {nil, sendOfLength("2", "ok"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				want, began := 5*time.Second, time.Now()
				if c.ends {
					want = time.Second
				}
				guarded(func(w http.ResponseWriter, r *http.Request) {
					c.begin(w, r)
					select {
					case <-r.Context().Done():
					case <-time.After(5 * time.Second):
					}
				}).ServeHTTP(httptest.NewRecorder(), put(ctx, 1, c.body))
				if took := time.Since(began); took != want {
					t.Errorf("the handler ran for %v, want %v", took, want)
				}
			})
		})
	}
}

func TestATimeoutOutsideAnswersButKeepsTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		order := make(chan string, 2)
		h := http.TimeoutHandler(guarded(func(_ http.ResponseWriter, r *http.Request) {
			token := r.Header.Get(httpguard.Header)
			if token == "1" {
				time.Sleep(3 * time.Second)
			}
			order <- fmt.Sprint(token, " ", r.Context().Err())
		}), 2*time.Second, "")
		for i, want := range []int{503, 200} {
			w := httptest.NewRecorder()
			if h.ServeHTTP(w, put(t.Context(), uint64(i+1), nil)); w.Code != want {
				t.Errorf("token %d: status %d, want %d", i+1, w.Code, want)
			}
		}
		if got := <-order + ", " + <-order; got != "1 <nil>, 2 <nil>" {
			t.Errorf("the writes were %s", got)
		}
	})
}

func TestATimeoutInsideIsRefused(t *testing.T) {
	defer func() {
		if said := fmt.Sprint(recover()); !strings.Contains(said, "outside the guard") {
			t.Errorf("the panic is %s", said)
		}
	}()
	httpguard.Handler(guard.InMemory(), httpguard.Always("report"), http.TimeoutHandler(http.NotFoundHandler(), time.Second, ""))
}

func TestTheServerFindsUploadsToDelete(t *testing.T) {
	r := put(t.Context(), 1, strings.NewReader("--b--\r\n"))
	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	guarded(func(_ http.ResponseWriter, r *http.Request) { _ = r.ParseMultipartForm(0) }).ServeHTTP(httptest.NewRecorder(), r)
	if r.MultipartForm == nil {
		t.Error("the original request has no form")
	}
}

// The caller leaves a proxy on real connections, once the store has its request.
func TestReverseProxy(t *testing.T) {
	for _, protocol := range []string{"HTTP1", "HTTP2"} {
		for _, kind := range []string{"whole", "half", "stream"} {
			t.Run(protocol+"/"+kind, func(t *testing.T) {
				arrived, left, status := make(chan struct{}), make(chan struct{}), make(chan int, 1)
				store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if kind != "half" {
						_, _ = io.ReadAll(r.Body)
					}
					close(arrived)
					_, _ = io.ReadAll(r.Body)
					if kind == "stream" {
						w.(http.Flusher).Flush()
						<-r.Context().Done()
						return
					}
					<-left
					w.WriteHeader(http.StatusCreated)
				}))
				defer store.Close()
				proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: store.Listener.Addr().String()})
				got := 0
				proxy.ModifyResponse = func(r *http.Response) error { got = r.StatusCode; return nil }
				proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {}
				h := guarded(proxy.ServeHTTP)
				front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					context.AfterFunc(r.Context(), func() { close(left) })
					defer func() { status <- got }()
					h.ServeHTTP(w, r)
				}))
				front.EnableHTTP2 = protocol == "HTTP2"
				front.StartTLS()
				defer front.Close()

				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				var body io.Reader = strings.NewReader("report")
				if kind == "half" {
					rest, sender := io.Pipe()
					context.AfterFunc(ctx, func() { sender.CloseWithError(ctx.Err()) })
					body = io.MultiReader(strings.NewReader(strings.Repeat("a", 1<<16)), rest)
				}
				r, err := http.NewRequestWithContext(ctx, http.MethodPut, front.URL, body)
				if err != nil {
					t.Fatal(err)
				}
				httpguard.SetToken(r.Header, 1)
				go func() { <-arrived; leave() }()
				if answer, err := front.Client().Do(r); err == nil {
					_, _ = io.ReadAll(answer.Body)
					_ = answer.Body.Close()
				} else if !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
				if got, want := <-status, map[string]int{"whole": 201, "half": 0, "stream": 200}[kind]; got != want {
					t.Errorf("the proxy ended with the store's status %d, want %d", got, want)
				}
			})
		}
	}
}

// The frames are written by hand, because Go's client ends the stream together with the body.
func TestAnHTTP2ResetAfterTheLastByte(t *testing.T) {
	frame := func(kind, flags, stream byte, payload string) string {
		return string([]byte{0, 0, byte(len(payload)), kind, flags, 0, 0, 0, stream}) + payload
	}
	const data, headers, reset, settings, endOfHeaders = 0, 1, 3, 4, 4
	for sent, whole := range map[string]bool{"report": true, "rep": false} {
		t.Run(sent, func(t *testing.T) {
			failed := make(chan error, 1)
			server := httptest.NewUnstartedServer(guarded(func(_ http.ResponseWriter, r *http.Request) {
				_, err := io.ReadFull(r.Body, make([]byte, len(sent)))
				failed <- err
				if _, err = io.ReadAll(r.Body); err != nil {
					<-r.Context().Done()
				}
				failed <- errors.Join(err, r.Context().Err())
			}))
			server.Config.Protocols = new(http.Protocols)
			server.Config.Protocols.SetUnencryptedHTTP2(true)
			server.Start()
			defer server.Close()
			conn, err := net.Dial("tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			var fields []byte
			for _, f := range [][2]string{
				{":method", "PUT"}, {":scheme", "http"}, {":path", "/"}, {":authority", "store"}, {"content-length", "6"}, {"raftlock-token", "1"},
			} {
				fields = fmt.Appendf(fields, "\x00%c%s%c%s", len(f[0]), f[0], len(f[1]), f[1])
			}
			_, _ = io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"+frame(settings, 0, 0, "")+
				frame(headers, endOfHeaders, 1, string(fields))+frame(data, 0, 1, sent))
			if err := <-failed; err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(conn, frame(reset, 0, 1, "\x00\x00\x00\x08"))
			if err := <-failed; (err == nil) != whole {
				t.Errorf("after %d of 6 bytes, the handler's error is %v", len(sent), err)
			}
		})
	}
}
