package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

func TestTenantOf(t *testing.T) {
	for identity, want := range map[string]string{
		"uid:1@shop/web-1": "shop", "uid:1@web-1": "", "a/b@web-1": "", "a@bank/x@shop/y": "shop", "": "",
	} {
		if got := TenantOf(identity); got != want {
			t.Errorf("%q: got %q, want %q", identity, got, want)
		}
	}
}

func TestSmallPairsCountWithTheirMemory(t *testing.T) {
	s, p := New(), &command.PlainAcquire{Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i@shop/a"}
	for i := range 1000 {
		p.Metadata = append(p.Metadata, &command.Pair{Key: fmt.Sprintf("%03d", i)})
	}
	wantCode(t, apply1(t, s, &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: p}}), command.Code_CODE_OK)
	checked(t, s)
	if got, least := s.TenantBytes("shop"), 1000*int64(reflect.TypeFor[pair]().Size()); got < least {
		t.Errorf("got %d bytes, but the pairs alone take %d", got, least)
	}
}

func TestPlainAcquireEvictsOnlyTenants(t *testing.T) {
	for _, c := range []struct {
		identity string
		version  uint32
		want     command.Code
	}{
		{"i@shop/a", command.VersionTenants, command.Code_CODE_OK},
		{"i@shop/a", command.VersionTenants - 1, command.Code_CODE_EXISTS},
		{"i@host", command.VersionTenants, command.Code_CODE_EXISTS},
	} {
		s, id, open := New(), PlainID("o", "L"), openCommand("x", c.identity)
		apply1(t, s, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: c.version}}})
		open.Session = id[:]
		wantCode(t, apply1(t, s, open), command.Code_CODE_OK)
		for seq := range uint64(command.EndedMax + 1) { // more than one End frees
			apply1(t, s, acquireCommand(s, id, seq+2, fmt.Sprint(seq)))
		}
		checked(t, s)
		wantCode(t, apply1(t, s, &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
			Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
		}}}), c.want)
		checked(t, s)
		if c.want == command.Code_CODE_OK && (s.Counts().Locks != 1 || s.TenantBytes("shop") != 0) {
			t.Errorf("%d locks and %d bytes of the tenant are left", s.Counts().Locks, s.TenantBytes("shop"))
		}
	}
}
