package command

import (
	"fmt"
	"unicode/utf8"

	"github.com/raftlock/raftlock/internal/names"
)

// Valid returns a message that says what is wrong with a command, or "" if nothing is.
//
// The result depends only on the command, so a retry cannot help. The state machine answers an
// invalid command with INVALID and changes nothing. Proposers should call Valid first, because a
// single invalid string makes it impossible to marshal the whole log entry. If the kind of the
// command is unknown to this program, Valid accepts it.
func Valid(c *Command) string {
	if c.GetKind() == nil {
		return ""
	}
	kind := KindOf(c)
	return first(validSession(c, kind.About), validSeq(c, kind.Seq), validAck(c), validFields(c))
}

// first returns the first complaint that is not empty, or "".
func first(complaints ...string) string {
	for _, c := range complaints {
		if c != "" {
			return c
		}
	}
	return ""
}

func validSession(c *Command, about About) string {
	switch about {
	case AboutCluster, AboutLock:
		if len(c.Session) != 0 {
			return "session: must be empty for this kind of command"
		}
	case AboutPlain:
		return validPlain(c, OwnerOf(c), LockOf(c))
	case AboutSession:
		if len(c.Session) != SessionIDBytes {
			return fmt.Sprintf("session: must be %d bytes, got %d", SessionIDBytes, len(c.Session))
		}
		if [SessionIDBytes]byte(c.Session) == [SessionIDBytes]byte{} {
			return "session: must not be all zeros; generate a random id"
		}
	}
	return ""
}

func validPlain(c *Command, owner, lock string) string {
	if c.Attachment != 0 {
		return "attachment: must be 0 in a plain request"
	}
	if len(c.Session) != 0 && (len(c.Session) != SessionIDBytes || [SessionIDBytes]byte(c.Session) != PlainID(owner, lock)) {
		return "session: in a plain request it must be empty, or the hash of owner and lock"
	}
	return first(text("owner", owner), text("lock", lock))
}

func validSeq(c *Command, seq Seq) string {
	switch {
	case seq == SeqRequired && c.Seq == 0:
		return "seq: must be given"
	case seq == SeqNone && c.Seq != 0:
		return fmt.Sprintf("seq: must be 0 for this kind of command, got %d", c.Seq)
	}
	return ""
}

func validAck(c *Command) string {
	if len(c.AckAbove) > SinglesMax {
		return fmt.Sprintf("ack_above: must have at most %d sequences, got %d", SinglesMax, len(c.AckAbove))
	}
	return ""
}

// validFields checks the fields that only c's kind has.
func validFields(c *Command) string {
	switch k := c.Kind.(type) {
	case *Command_Establish:
		return first(text("cluster_id", k.Establish.GetClusterId()), textOrNone("server_id", k.Establish.GetServerId()))
	case *Command_Open:
		o := k.Open
		return first(validSecret(o.GetSecretHash()), validAgent(o.GetAgent()), validTTL(o.GetTtlNanos()),
			validProcess(o.GetProcess()), text("identity", o.GetIdentity()))
	case *Command_Resume:
		return first(validSecret(k.Resume.GetSecretHash()), validAgent(k.Resume.GetAgent()), validProcess(k.Resume.GetProcess()))
	case *Command_SetTtl:
		return validTTL(k.SetTtl.GetTtlNanos())
	case *Command_SetProgram:
		return validProgram(k.SetProgram.GetName())
	case *Command_Acquire:
		return validAcquire(k.Acquire)
	case *Command_Take, *Command_LongTake:
		return first(validAcquire(AcquireOf(c)), validTerms(c))
	case *Command_SetMinimum:
		if k.SetMinimum.GetHold() == 0 || k.SetMinimum.GetToken() == 0 {
			return "hold, token: must be given"
		}
		return validMinimum(k.SetMinimum.GetLeastNanos())
	case *Command_Convert:
		return validConvert(k.Convert)
	case *Command_Describe:
		if k.Describe.GetHold() == 0 || k.Describe.GetToken() == 0 {
			return "hold, token: must be given"
		}
		return validMetadata(k.Describe.GetMetadata())
	case *Command_Elapse:
		return validElapse(k.Elapse)
	case *Command_ElapseChanged:
		if k.ElapseChanged.GetChanges() == 0 {
			return "changes: must be given"
		}
		return validElapse(k.ElapseChanged.GetElapse())
	case *Command_Reclaim:
		return validReclaim(k.Reclaim)
	case *Command_Release:
		if k.Release.GetHold() == 0 {
			return "hold: the acquire's sequence must be given"
		}
	case *Command_Cancel:
		if k.Cancel.GetTarget() == 0 {
			return "target: the acquire's sequence must be given"
		}
	case *Command_Reconcile:
		return validReconcile(PageOf(c), NamedMax)
	case *Command_ReconcilePage:
		return validReconcile(PageOf(c), PageNamedMax)
	case *Command_Join:
		if k.Join.GetProcess() == nil {
			return "process: must be given"
		}
		return first(validSecret(k.Join.GetSecretHash()), validProcess(k.Join.GetProcess()))
	case *Command_Revoke:
		return first(text("lock", k.Revoke.GetLock()), textOrNone("by", k.Revoke.GetBy()))
	case *Command_PlainAcquire:
		return validPlainAcquire(k.PlainAcquire)
	case *Command_PlainTake, *Command_LongPlainTake:
		return first(validPlainAcquire(PlainAcquireOf(c)), validTerms(c))
	case *Command_SolePlainTake, *Command_PlainTry:
		return first(validPlainAcquire(PlainAcquireOf(c)), validTerms(c), validAcquireID(SoleTakeOf(c).GetAcquireId()))
	case *Command_PlainRenew:
		return validTTL(k.PlainRenew.GetTtlNanos())
	case *Command_PlainCancel:
		return text("request_id", k.PlainCancel.GetRequestId())
	case *Command_RaiseTokens:
		return validRaise(k.RaiseTokens)
	case *Command_SetVoters:
		return validVoters(k.SetVoters.GetVoters())
	case *Command_End, *Command_Acknowledge, *Command_Leave, *Command_PlainRelease, *Command_PlainExit, *Command_JumpTokens, *Command_SetVersion, *Command_Tick:
		// The state machine accepts any value of their fields, or validSession has checked them.
	default:
		return fmt.Sprintf("kind: %T has no case in validFields", k)
	}
	return ""
}

func validAcquire(a *Acquire) string {
	return first(text("lock", a.GetLock()), validMetadata(a.GetMetadata()))
}

func validPlainAcquire(p *PlainAcquire) string {
	return first(validTTL(p.GetTtlNanos()), ValidRequestID(p.GetRequestId()),
		validMetadata(p.GetMetadata()), text("identity", p.GetIdentity()))
}

// ValidRequestID returns what is wrong with the request id of a plain acquire, or "" if nothing is.
func ValidRequestID(id string) string { return textOrNone("request_id", id) }

func validAcquireID(id []byte) string {
	if len(id) != AcquireIDBytes || [AcquireIDBytes]byte(id) == [AcquireIDBytes]byte{} {
		return fmt.Sprintf("acquire_id: must be %d bytes that are not all zero, got %d bytes", AcquireIDBytes, len(id))
	}
	return ""
}

// validTerms checks the combination of mode, permits and minimum time. A shared lock has no minimum
// time, because its holders come and go one by one.
func validTerms(c *Command) string {
	t := TermsOf(c)
	permit := t.GetMode() == Mode_MODE_PERMIT
	switch {
	case t.GetMode() < Mode_MODE_EXCLUSIVE || t.GetMode() > Mode_MODE_PERMIT:
		return fmt.Sprintf("mode: must be exclusive, shared or permit, got %d", t.GetMode())
	case permit && (t.GetPermits() == 0 || t.GetPermits() > HoldersMax):
		return fmt.Sprintf("permits: must be between 1 and %d, got %d", HoldersMax, t.GetPermits())
	case !permit && t.GetPermits() != 0:
		return "permits: cannot be combined with shared or exclusive mode"
	case t.GetMode() == Mode_MODE_SHARED && t.GetLeastNanos() != 0:
		return "minimum time: cannot be combined with shared"
	case t.GetLeastNanos() > MinimumNanosMaxFirst && KindVersion(c) < VersionLongMinimum:
		return "minimum time: must be between 0 and 24 h, got " + formatNanos(t.GetLeastNanos())
	}
	return validMinimum(t.GetLeastNanos())
}

func validMinimum(nanos uint64) string {
	if nanos > MinimumNanosMax {
		return "minimum time: must be between 0 and 8784 h (366 days), got " + formatNanos(nanos)
	}
	return ""
}

func validConvert(c *Convert) string {
	switch {
	case c.GetHold() == 0 || c.GetToken() == 0:
		return "hold, token: must be given"
	case c.GetMode() != Mode_MODE_EXCLUSIVE && c.GetMode() != Mode_MODE_SHARED:
		return "mode: must be exclusive or shared"
	}
	return ""
}

func validElapse(e *Elapse) string {
	if e.GetTenths() == 0 || e.GetTenths() > TenthsAll {
		return fmt.Sprintf("tenths: must be between 1 and %d, got %d", TenthsAll, e.GetTenths())
	}
	return text("lock", e.GetLock())
}

func validReclaim(r *Reclaim) string {
	switch {
	case r.GetHow() < Reclaim_HOW_ASK || r.GetHow() > Reclaim_HOW_NOW:
		return "how: must be ask, revoke or now"
	case len(r.GetHolder()) != 0 && len(r.GetHolder()) != SessionIDBytes:
		return fmt.Sprintf("holder: must be empty or %d bytes, got %d", SessionIDBytes, len(r.GetHolder()))
	}
	return first(text("lock", r.GetLock()), textOrNone("by", r.GetBy()), textOrNone("reason", r.GetReason()))
}

// validVoters accepts odd numbers only: an even number needs a larger majority, and
// survives no more failures than the odd number below it.
func validVoters(n uint32) string {
	switch n {
	case 1, 3, 5, 7:
		return ""
	}
	return fmt.Sprintf("voters: must be 1, 3, 5 or 7, got %d", n)
}

func validProgram(name string) string {
	if len(name) > ProgramBytesMax {
		return fmt.Sprintf("name: must be at most %d bytes, got %d", ProgramBytesMax, len(name))
	}
	return text("name", name)
}

func validSecret(hash []byte) string {
	if len(hash) != SecretHashBytes {
		return fmt.Sprintf("secret_hash: must be %d bytes, got %d", SecretHashBytes, len(hash))
	}
	return ""
}

func validAgent(a *Agent) string {
	if a.GetIncarnation() == 0 {
		return "agent: incarnation must be given"
	}
	return text("agent", a.GetName())
}

func validProcess(p *Process) string {
	if len(p.GetBootId()) > BootIDBytesMax {
		return fmt.Sprintf("boot_id: must be at most %d bytes, got %d", BootIDBytesMax, len(p.GetBootId()))
	}
	return textOrNone("boot_id", p.GetBootId())
}

func validTTL(nanos uint64) string {
	if nanos < TTLNanosMin || nanos > TTLNanosMax {
		return "ttl_nanos: must be between 200 ms and 24 h, got " + formatNanos(nanos)
	}
	return ""
}

// formatNanos formats a duration for an error. It avoids package time, which the state machine must
// not import.
func formatNanos(nanos uint64) string {
	if nanos > TTLNanosMax {
		return fmt.Sprintf("%v h", float64(nanos)/3600e9)
	}
	return fmt.Sprintf("%v ms", float64(nanos)/1e6)
}

func validMetadata(pairs []*Pair) string {
	size := 0
	for i, p := range pairs {
		if i > 0 && pairs[i-1].GetKey() >= p.GetKey() {
			return "metadata: must be sorted by key, without duplicate keys"
		}
		if c := text("metadata key", p.GetKey()); c != "" {
			return c
		}
		if !utf8.ValidString(p.GetValue()) {
			return "metadata value: must be UTF-8"
		}
		size += len(p.GetKey()) + len(p.GetValue())
	}
	if size > MetadataBytesMax {
		return fmt.Sprintf("metadata: keys and values must be at most %d bytes in total, got %d", MetadataBytesMax, size)
	}
	return ""
}

func validReconcile(r *ReconcilePage, limit int) string {
	if len(r.GetNamed()) > limit {
		return fmt.Sprintf("named: must have at most %d sequences, got %d", limit, len(r.GetNamed()))
	}
	last := uint64(0)
	if r.GetFrom() > 0 {
		last = r.GetFrom() - 1
	}
	for _, b := range r.GetNamed() {
		if b.GetSeq() <= last {
			return fmt.Sprintf("named: must be sorted by seq without duplicates: want a seq above %d, got %d", last, b.GetSeq())
		}
		last = b.GetSeq()
	}
	if last >= r.GetNext() && len(r.GetNamed()) > 0 {
		return fmt.Sprintf("named: each seq must be below next (%d), got %d", r.GetNext(), last)
	}
	return ""
}

// ValidName returns what is wrong with the name of a lock, or "" if nothing is.
func ValidName(lock string) string { return text("lock", lock) }

// ValidNameAs is like ValidName, but its complaint begins with field.
func ValidNameAs(field, lock string) string { return text(field, lock) }

func text(field, s string) string {
	if complaint := names.Check(s); complaint != "" {
		return field + ": " + complaint
	}
	return ""
}

// textOrNone validates an optional name.
func textOrNone(field, s string) string {
	if s == "" {
		return ""
	}
	return text(field, s)
}

func validRaise(r *RaiseTokens) string {
	switch {
	case r.GetTo() > TokenJumpMax:
		return fmt.Sprintf("to: %d is too close to the tokens' limit of 2^53; at most %d is allowed", r.GetTo(), uint64(TokenJumpMax))
	case r.GetLeadSeconds() > LeadSecondsMax:
		return fmt.Sprintf("lead_seconds: %d is too much; at most %d is allowed", r.GetLeadSeconds(), LeadSecondsMax)
	}
	return ""
}
