package link

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/handshakelimit"
)

// tenantPort accepts the token "good", and hands the links to the test.
type tenantPort struct {
	*testNet
	links chan TenantConn
}

func (p tenantPort) ServeTenant(ctx context.Context, login *linkpb.Login, welcome func(*linkpb.Welcome) error, conn TenantConn) {
	if !strings.HasPrefix(login.Token, "good") {
		_ = welcome(&linkpb.Welcome{Refusal: linkpb.Welcome_REFUSAL_DENIED})
	} else if welcome(&linkpb.Welcome{Version: VersionMax}) == nil {
		p.links <- conn
		<-ctx.Done()
	}
}

func plaintext(conn net.Conn) net.Conn { return conn }

func withTenantPort(t *testing.T, test func(*testing.T, tenantPort)) {
	synctest.Test(t, func(t *testing.T) {
		p := tenantPort{newTestNet(), make(chan TenantConn, 1)}
		listener := p.listen("port")
		var serving sync.WaitGroup
		serving.Go(func() {
			if err := ServeTenants(t.Context(), listener, handshakelimit.NewLoginGate(0, nil), plaintext, p); err != nil {
				t.Errorf("ServeTenants: %v", err)
			}
		})
		t.Cleanup(serving.Wait)
		test(t, p)
	})
}

func (p tenantPort) open(t *testing.T) (*tenantUpConn, TenantConn) {
	t.Helper()
	up, _, err := DialTenant(t.Context(), p.dial, "port", &linkpb.Login{Token: "good", Hello: hello()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(up.Close)
	return up.(*tenantUpConn), <-p.links
}

// drain receives until the link ends, and then sends the error.
func drain[F any](recv func() ([]F, error)) <-chan error {
	ended := make(chan error, 1)
	go func() {
		for {
			if _, err := recv(); err != nil {
				ended <- err
				return
			}
		}
	}()
	return ended
}

func TestTenantLinkCarriesFrames(t *testing.T) {
	withTenantPort(t, func(t *testing.T, p tenantPort) {
		up, down := p.open(t)
		sent := []*Up{large(200 << 10), large(200 << 10), beat(1)}
		go func() { _ = up.Send(sent) }()
		var got []*Up
		for len(got) < len(sent) {
			frames, err := down.Recv()
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, frames...)
		}
		if !proto.Equal(&linkpb.UpBatch{Frames: got}, &linkpb.UpBatch{Frames: sent}) {
			t.Error("the frames arrived changed")
		}
		_ = down.Send([]*Down{beatAnswer(1)})
		if frames, err := up.Recv(); err != nil || frames[0].GetBeat().GetNumber() != 1 {
			t.Errorf("got %v, %v, want the answer", frames, err)
		}
		if err := up.Send([]*Up{large(TenantBytesMax)}); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a large frame: got %v, want ErrTooLarge", err)
		}
		down.Close()
		if _, err := up.Recv(); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
	})
}

func TestTenantLogins(t *testing.T) {
	withTenantPort(t, func(t *testing.T, p tenantPort) {
		_, w, err := DialTenant(t.Context(), p.dial, "port", &linkpb.Login{Token: "bad", Hello: hello()})
		if !errors.Is(err, ErrRefused) || w.GetRefusal() != linkpb.Welcome_REFUSAL_DENIED {
			t.Errorf("a wrong token: got %v, %v", w, err)
		}
		for name, login := range map[string]*linkpb.Login{
			"too large": {Token: "good" + strings.Repeat("x", loginBytesMax), Hello: hello()},
			"no hello":  {Token: "good"},
		} {
			conn, _ := p.dial(t.Context(), "port")
			if w, err := logIn(newMessageConn(conn), login); !errors.Is(err, ErrClosed) {
				t.Errorf("%s: got %v, %v, want a closed connection", name, w, err)
			}
		}
	})
}

func TestTenantPortClosesSilentConnections(t *testing.T) {
	withTenantPort(t, func(t *testing.T, p tenantPort) {
		up, down := p.open(t)
		began := time.Now()
		oldest, _ := p.dial(t.Context(), "port")
		time.Sleep(time.Millisecond)
		newest := oldest
		for range 2048 { // its slots
			newest, _ = p.dial(t.Context(), "port")
		}
		_, _ = io.ReadAll(oldest)
		if took := time.Since(began); took < time.Second || took > 2*time.Second {
			t.Errorf("the oldest connection was closed after %v, want 1 to 2 s: slots are limited", took)
		}
		_ = up.Send([]*Up{beat(1)})
		if _, err := down.Recv(); err != nil {
			t.Errorf("a link gave way to connections without a login: %v", err)
		}
		began = time.Now()
		if _, _ = io.ReadAll(newest); time.Since(began) != LoginTimeout {
			t.Errorf("the newest connection was closed after %v, want %v", time.Since(began), LoginTimeout)
		}
	})
}

// With few descriptors, connections without a login get a quarter of them, and each has time for a round trip.
func TestTenantPortWithFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const descriptors = 1024
		p := tenantPort{newTestNet(), make(chan TenantConn, 1)}
		listener := p.listen("port")
		var serving sync.WaitGroup
		serving.Go(func() {
			_ = ServeTenants(t.Context(), listener, handshakelimit.NewLoginGate(descriptors, nil), plaintext, p)
		})
		t.Cleanup(serving.Wait)
		began := time.Now()
		oldest, _ := p.dial(t.Context(), "port")
		time.Sleep(time.Millisecond)
		for range descriptors / 4 {
			_, _ = p.dial(t.Context(), "port")
		}
		_, _ = io.ReadAll(oldest)
		if took := time.Since(began); took != 512*time.Millisecond {
			t.Errorf("the oldest connection was closed after %v, want 512 ms", took)
		}
	})
}

func TestTenantLinkEndsAtABadBatch(t *testing.T) {
	for name, batch := range map[string]*linkpb.UpBatch{
		"too large":    {Frames: []*Up{large(TenantBytesMax)}},
		"empty frame":  {Frames: []*Up{{}}},
		"second hello": {Hello: hello(), Frames: []*Up{beat(1)}},
	} {
		withTenantPort(t, func(t *testing.T, p tenantPort) {
			up, down := p.open(t)
			go func() { _ = up.write(batch) }()
			if frames, err := down.Recv(); err == nil {
				t.Errorf("%s: got %d frames, want an error", name, len(frames))
			}
		})
	}
}

func TestTenantPaddingIsCountedAndPingsAreSlow(t *testing.T) {
	withTenantPort(t, func(t *testing.T, p tenantPort) {
		up, down := p.open(t)
		padded := beat(1)
		padded.GetBeat().ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 999, protowire.BytesType), make([]byte, 2<<10)))
		up.ping()
		up.ping()
		_ = up.Send([]*Up{padded})
		go func() { _ = up.write(&linkpb.UpBatch{Frames: []*Up{large(TenantBytesMax)}}) }()
		began := time.Now()
		for range 2 {
			if frames, err := down.Recv(); err != nil || len(frames) > 0 {
				t.Errorf("a ping: got %v, %v", frames, err)
			}
		}
		if took := time.Since(began); took != 2*pingPause {
			t.Errorf("two pings took %v, want %v", took, 2*pingPause)
		}
		if bytes, err := down.NextBytes(); err != nil || bytes != proto.Size(&linkpb.UpBatch{Frames: []*Up{padded}}) {
			t.Errorf("got %d, %v, want the size with the padding", bytes, err)
		}
		if frames, err := down.Recv(); err != nil || !proto.Equal(frames[0], beat(1)) {
			t.Errorf("got %v, %v, want the heartbeat without its unknown field", frames, err)
		}
		if bytes, err := down.NextBytes(); !errors.Is(err, ErrInvalid) {
			t.Errorf("a large batch: got %d, %v, want ErrInvalid", bytes, err)
		}
	})
}

func TestTenantLinkLivesWhileIdleAndEndsWhenCut(t *testing.T) {
	withTenantPort(t, func(t *testing.T, p tenantPort) {
		up, down := p.open(t)
		upEnded, downEnded := drain(up.Recv), drain(down.Recv)
		time.Sleep(10*silenceMax + time.Second)
		if len(upEnded)+len(downEnded) > 0 {
			t.Fatal("an idle link ended")
		}
		ping := func() time.Duration {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			up.Ping(ctx)
			return time.Since(began)
		}
		if took := ping(); took != 0 {
			t.Errorf("a ping took %v", took)
		}
		p.cut()
		if took := ping(); took != time.Second {
			t.Errorf("a ping on a cut link returned after %v, before its context ended", took)
		}
		time.Sleep(silenceMax)
		if len(upEnded)+len(downEnded) != 2 {
			t.Errorf("after %v, %d ends of a cut link have ended, want 2", silenceMax, len(upEnded)+len(downEnded))
		}
	})
}
