package sim

import (
	"net"
	"os"
	"testing"
	"time"
)

// The checkers take a paused host for one that cannot answer. So its open connections must carry nothing either.
func TestPauseHoldsBackTCP(t *testing.T) {
	inWorld(t, func(t *testing.T, _ *World, a, b *Host) {
		listener := b.network().inc.listenTCP(0)
		atA, err := a.network().inc.connectTCP(t.Context(), b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		atB, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		read := func(c net.Conn) error {
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			_, err := c.Read([]byte{0})
			return err
		}
		b.Pause()
		_, _ = atA.Write([]byte{1})
		_, _ = atB.Write([]byte{1})
		wantErr(t, "a read from the paused host", read(atA), os.ErrDeadlineExceeded)
		wantErr(t, "a read on the paused host", read(atB), os.ErrDeadlineExceeded)
		b.Resume()
		wantErr(t, "a read from the resumed host", read(atA), nil)
		wantErr(t, "a read on the resumed host", read(atB), nil)
	})
}
