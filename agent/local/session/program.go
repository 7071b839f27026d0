package session

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/raftlock/raftlock/fsm/command"
)

// program is the name of a session's program, on its way to the cluster. It goes beside one acquire,
// because a leader of any version accepts that, and because it then needs no log entry of its own.
type program struct {
	name string
	// carrier is the sequence number of the acquire that carries the name. delivered is true once the cluster
	// has applied that acquire.
	carrier   uint64
	delivered bool
}

// note keeps the first name that the client gives. A name may come from a file name or the environment, so it is
// never refused: note drops what is not printable, and cuts the rest.
func (p *program) note(given []byte) {
	if p.name != "" || len(given) == 0 {
		return
	}
	name := make([]byte, 0, command.ProgramBytesMax)
	for _, r := range string(given) {
		if len(name)+utf8.RuneLen(r) > command.ProgramBytesMax {
			break
		}
		if r != utf8.RuneError && unicode.IsPrint(r) {
			name = utf8.AppendRune(name, r)
		}
	}
	p.name = strings.TrimSpace(string(name))
}

// programBeside returns the name to send beside a command, or "". Another acquire takes over from a carrier
// that has ended without an answer from the log.
func (s *session) programBeside(c *command.Command) string {
	p := &s.program
	if p.name == "" || p.delivered || command.AcquireOf(c) == nil || p.carrier != c.Seq && s.entries[p.carrier] != nil {
		return ""
	}
	p.carrier = c.Seq
	return p.name
}

// answered notes the cluster's answer to a request.
func (p *program) answered(seq uint64, r *command.Result) {
	if seq == p.carrier && len(r.Standings) > 0 {
		p.delivered = true
	}
}
