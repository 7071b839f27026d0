package uds

import (
	"os"
	"testing"
)

// An older gVisor reports the agent itself as the peer of every connection.
func TestMirroredCredentialsIdentifyNobody(t *testing.T) {
	k := NewKernel()
	if k.mirrors {
		t.Fatal("this kernel is taken for one that mirrors credentials")
	}
	k.mirrors, k.Places = true, true
	d := newDoor(t, k)
	p, q := d.dialSelf(), d.dialSelf()
	if !p.Unidentified || int(p.UID) == os.Getuid() || p.PID != 0 || len(p.Groups) > 0 || p.Place.Known || p.Identity() != "unknown" {
		t.Errorf("the peer is %+v", p)
	}
	if p.Same(q) {
		t.Error("two unidentified peers count as one process")
	}
}
