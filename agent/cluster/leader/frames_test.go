package leader

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// sent is the leader's end of a link. It keeps the frames that the leader sends, and ends
// the link after the first of them.
type sent struct {
	link.DownConn
	frames []*link.Down
}

func (s *sent) Send(frames []*link.Down) error {
	s.frames = append(s.frames, frames...)
	return link.ErrClosed
}

func (*sent) Close() {}

// Some commands are made by leaders only. From a link they are refused, and the link goes
// on.
func TestLeadersCommandsAreRefusedFromLinks(t *testing.T) {
	for name, c := range map[string]*command.Command{
		"establish":      {Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "c", ServerId: "s"}}},
		"jump tokens":    {Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: 1 << 40}}},
		"raise tokens":   {Kind: &command.Command_RaiseTokens{RaiseTokens: &command.RaiseTokens{To: 1 << 40}}},
		"set version":    {Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: 9}}},
		"tick":           {Kind: &command.Command_Tick{Tick: &command.Tick{}}},
		"elapse":         {Kind: &command.Command_Elapse{Elapse: &command.Elapse{Lock: "x", Token: 5, Tenths: 10}}},
		"elapse changed": command.NewElapse(&command.Elapse{Lock: "x", Token: 5, Tenths: 10}, 1),
	} {
		t.Run(name, func(t *testing.T) {
			if complaint := command.Valid(c); complaint != "" {
				t.Fatalf("refused for another reason: %s", complaint)
			}
			conn := &sent{}
			d := &downlink{filter: trusted{}, hello: &linkpb.Hello{Incarnation: 7}, Outbox: link.NewOutbox[*link.Down](conn)}
			if !d.proposeFor(&linkpb.Propose{Id: 3, Command: c}) {
				t.Error("the link ends")
			}
			d.Run()
			answer := conn.frames[0].GetProposed()
			if answer.GetId() != 3 || answer.GetResult().GetCode() != command.Code_CODE_INVALID || !strings.Contains(answer.Result.Detail, "only the leader") {
				t.Errorf("answered %v", answer)
			}
		})
	}
}

// Who may propose a command is decided for each kind. Add a new one here on purpose.
func TestKindsFromLinks(t *testing.T) {
	fromAgents := map[string]bool{
		"open": true, "resume": true, "set_ttl": true, "acquire": true, "release": true, "cancel": true, "end": true,
		"reconcile": true, "reconcile_page": true, "acknowledge": true, "join": true, "leave": true,
		"plain_acquire": true, "plain_renew": true, "plain_release": true, "plain_exit": true, "plain_cancel": true, "sole_plain_take": true, "plain_try": true,
		"take": true, "plain_take": true, "convert": true, "describe": true, "long_take": true, "long_plain_take": true, "set_minimum": true,
		"revoke": true, "set_voters": true, // administrators, on any host
		"reclaim":   true, // also from users: each agent knows its own, and what they may do
		"establish": false, "jump_tokens": false, "raise_tokens": false, "set_version": false, "elapse": false, "elapse_changed": false, "tick": false, "set_program": false,
	}
	message := (&command.Command{}).ProtoReflect()
	kinds := message.Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind, c := kinds.Get(i), message.New()
		c.Set(kind, c.NewField(kind))
		allowed, known := fromAgents[string(kind.Name())]
		if !known || allowed == (command.KindOf(c.Interface().(*command.Command)).From == command.FromLeader) {
			t.Errorf("%s: known %t, allowed %t", kind.Name(), known, allowed)
		}
	}
}

// A few agents get their answers at once. Many get them together, so that they share confirm rounds.
func TestHeartbeatsOfManyLinksAreGathered(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		var all []*sidecar
		answered := func() (n int) {
			synctest.Wait()
			for _, s := range all {
				n += len(s.frames(func(f *link.Down) bool { return f.GetBeat() != nil }))
			}
			return n
		}
		for i := range gatherFrom - 1 {
			all = append(all, v.connect(tenant("shop"), fmt.Sprint("pod", i)))
		}
		beat := []*link.Up{{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: 1}}}}
		if all[0].up <- beat; answered() != 1 {
			t.Fatal("a heartbeat waits, although there are few links")
		}

		v.connect(tenant("shop"), "last")
		time.Sleep(gatherFor - v.clock()%gatherFor)
		for _, s := range all[1:5] {
			time.Sleep(gatherFor / 5)
			s.up <- beat
		}
		if n := answered() - 1; n != 0 {
			t.Errorf("%d heartbeats were answered on their own", n)
		}
		time.Sleep(gatherFor / 5)
		if n := answered() - 1; n != 4 {
			t.Errorf("%d of 4 heartbeats were answered within %v", n, gatherFor)
		}
	})
}
