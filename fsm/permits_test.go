package fsm

import (
	"fmt"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// BenchmarkLastPermit measures the grant and the release of a permit among 4,095 holders. Version 4
// does not look for the smallest number of permits.
func BenchmarkLastPermit(b *testing.B) {
	for _, version := range []uint32{4, command.VersionSafeDefaults} {
		b.Run(fmt.Sprint("version", version), func(b *testing.B) {
			s := New()
			apply1(b, s, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: version}}})
			id, seq := opened(b, s, "holder"), uint64(1)
			take := func() (token uint64) {
				seq++
				c := attachedTo(s, id, seq)
				c.AckMark = seq - 1
				c.SetTake(&command.Acquire{Lock: "pool"}, &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: command.HoldersMax})
				if token = apply1(b, s, c).Standings[0].Token; token == 0 {
					b.Fatal("no permit was granted")
				}
				return token
			}
			for range command.HoldersMax - 1 {
				take()
			}
			for b.Loop() {
				token := take()
				apply1(b, s, releaseCommand(s, id, 0, seq, token))
			}
		})
	}
}
