package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"strconv"
	"strings"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// lockFormat prints a list of locks. It keeps only their text, and writes nothing before flush, so that a
// list that fails halfway prints nothing.
type lockFormat interface {
	add(raftlock.LockInfo) error
	flush() error
}

// jsonLocks prints what printJSON prints for a slice of locks.
type jsonLocks struct {
	out  io.Writer
	text bytes.Buffer
}

func (j *jsonLocks) add(l raftlock.LockInfo) error {
	compact, err := l.MarshalJSON()
	if err != nil {
		return err
	}
	if j.text.Len() == 0 {
		j.text.WriteString("[\n  ")
	} else {
		j.text.WriteString(",\n  ")
	}
	return json.Indent(&j.text, compact, "  ", "  ")
}

func (j *jsonLocks) flush() error {
	if j.text.Len() == 0 {
		j.text.WriteString("[]\n")
	} else {
		j.text.WriteString("\n]\n")
	}
	_, err := j.text.WriteTo(j.out)
	return err
}

// longLocks prints each lock as printLock does, with an empty line between two of them.
type longLocks struct {
	out  io.Writer
	text bytes.Buffer
}

func (p *longLocks) add(l raftlock.LockInfo) error {
	if p.text.Len() > 0 {
		p.text.WriteByte('\n')
	}
	return printLock(&p.text, l)
}

func (p *longLocks) flush() error {
	_, err := p.text.WriteTo(p.out)
	return err
}

// lockTable prints a table. At a terminal it ends with the column USER, if a holder's name does not
// tell its user. Scripts always get the same columns.
type lockTable struct {
	table     *longTable
	otherUser bool
}

func newLockTable(w io.Writer) *lockTable {
	t := &lockTable{table: newLongTable(w)}
	t.row("NAME", "HOLDER", "TOKEN", "WAITERS", "AGENT", "TTL", "STATE", "PID", "COMMAND", "USER")
	return t
}

func (t *lockTable) row(cells ...string) { t.table.WriteString(strings.Join(cells, "\t") + "\n") }

func (t *lockTable) add(l raftlock.LockInfo) error {
	owner, token, agent, ttl, state := "-", "-", "-", "-", "free"
	if l.Held {
		owner, token, agent, ttl, state = plain(who(l.Owner, l.Session, "")), strconv.FormatUint(l.Token, 10), cmp.Or(plain(agentOf(l)), "-"), l.TTL.String(), "held"
	}
	switch {
	case l.Revoked:
		state = "revoked"
	case isKept(l):
		state = "kept"
	case l.Held:
		state = cmp.Or(severalText(l), state)
	}
	pid := "-"
	if l.PID != 0 {
		pid = strconv.Itoa(l.PID)
	}
	t.row(quoteName(l.Name), owner, token, strconv.FormatUint(l.Waiters, 10), agent, ttl, state, pid, cmp.Or(plain(l.Command), "-"), cmp.Or(plain(l.User), "-"))
	t.otherUser = t.otherUser || otherUser(l.Owner, l.User) != ""
	return nil
}

func (t *lockTable) flush() error {
	t.table.omitLast = !t.otherUser || !isTerminal(t.table.out)
	return t.table.Flush()
}

// printLocks prints a lockTable.
func printLocks(w io.Writer, locks []raftlock.LockInfo) error {
	t := newLockTable(w)
	for _, l := range locks {
		if err := t.add(l); err != nil {
			return err
		}
	}
	return t.flush()
}
