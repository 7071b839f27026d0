package fsm

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/raftlock/raftlock/fsm/command"
)

// A valid command of each kind must reach a case of its own, in command.Valid and in Apply.
func TestEveryKindIsApplied(t *testing.T) {
	const (
		secret  = `secret_hash: "0123456789abcdef0123456789abcdef" `
		agent   = `agent {name: "a" incarnation: 1} `
		plain   = `owner: "o" lock: "l" `
		acquire = plain + `ttl_nanos: 1000000000 identity: "u"`
		elapse  = `lock: "l" tenths: 1`
		hold    = `hold: 1 token: 1`
	)
	examples := map[string]string{
		"establish": `cluster_id: "c"`, "jump_tokens": "", "raise_tokens": "", "set_version": "", "set_voters": "voters: 3", "tick": "",
		"revoke": `lock: "l"`, "reclaim": `lock: "l" how: HOW_ASK`, "elapse": elapse, "elapse_changed": "changes: 1 elapse {" + elapse + "}",
		"plain_acquire": acquire, "plain_take": "acquire {" + acquire + "}", "long_plain_take": "acquire {" + acquire + "}",
		"plain_try":       `acquire_id: "0123456789abcdef" acquire {` + acquire + "}",
		"sole_plain_take": `acquire_id: "0123456789abcdef" acquire {` + acquire + "}",
		"plain_renew":     plain + "ttl_nanos: 1000000000", "plain_release": plain, "plain_exit": plain, "plain_cancel": plain + `request_id: "r"`,
		"open": secret + agent + `ttl_nanos: 1000000000 identity: "u"`, "resume": secret + agent, "set_ttl": "ttl_nanos: 1000000000",
		"join": secret + "process {}", "leave": "", "end": "", "acknowledge": "", "reconcile": "", "reconcile_page": "",
		"acquire": `lock: "l"`, "take": `acquire {lock: "l"}`, "long_take": `acquire {lock: "l"}`, "release": hold, "cancel": "target: 1",
		"convert": hold, "describe": hold, "set_minimum": hold, "set_program": `name: "p"`,
	}
	example := func(t *testing.T, kind string, seq uint64) *command.Command {
		c := &command.Command{}
		if err := prototext.Unmarshal([]byte(kind+" {"+examples[kind]+"}"), c); err != nil {
			t.Fatal(err)
		}
		if command.KindOf(c).About == command.AboutSession {
			c.Session = []byte(strings.Repeat("s", command.SessionIDBytes))
		}
		if command.KindOf(c).Seq == command.SeqRequired {
			c.Seq = seq
		}
		if complaint := command.Valid(c); complaint != "" {
			t.Fatalf("the example is invalid: %s", complaint)
		}
		return c
	}
	kinds := (&command.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := string(kinds.Get(i).Name())
		t.Run(kind, func(t *testing.T) {
			s := New()
			s.version = command.VersionNewest
			opened := s.carryOut(1, example(t, "open", 1))
			if opened.Code != command.Code_CODE_OK {
				t.Fatalf("open: %v", opened)
			}
			c := example(t, kind, 2)
			if len(c.Session) > 0 {
				c.Attachment = opened.Attachment
			}
			if r := s.carryOut(1, c); r.Code == command.Code_CODE_UNKNOWN_KIND || r.Code == command.Code_CODE_NO_SESSION {
				t.Errorf("got %v", r)
			}
		})
	}
}
