package leader

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// An agent may have forgotten that it sent an open or resume before. It then counts the holder
// deadline from the repeat, so the leader must count from there too.
func TestRepeatedAttachRestartsTheLease(t *testing.T) {
	const ttl = 10 * time.Second
	for _, kind := range []string{"open", "resume"} {
		t.Run(kind, func(t *testing.T) {
			withTenants(t, func(t *testing.T, v *voter) {
				host, s := v.host("h"), &session{id: idOf("s"), seq: 2}
				attach := host.opening(s.id)
				attach.GetOpen().TtlNanos = uint64(ttl)
				s.attachment = host.ok(attach).Attachment
				if kind == "resume" {
					attach = &command.Command{Session: s.id[:], Seq: 2, Kind: &command.Command_Resume{Resume: &command.Resume{SecretHash: secretHash, Agent: host.agent()}}}
					s.attachment = host.ok(attach).Attachment
				}
				time.Sleep(ttl - time.Second)
				host.ok(attach)
				time.Sleep(ttl - time.Second)
				host.ok(s.acknowledge())
				time.Sleep(2 * time.Second)
				host.want(command.Code_CODE_NO_SESSION, s.acknowledge())
			})
		})
	}
}
