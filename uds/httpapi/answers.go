package httpapi

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// lockBody is the answer to a write. Its field names are fixed (design section 11).
type lockBody struct {
	Success bool `json:"success"`
	Lock    lock `json:"lock"`
}

type lock struct {
	Key   string `json:"key"`
	Owner string `json:"owner"`
	TTL   string `json:"ttl"`
	// ExpiresAt is wall-clock time, for display only. After a write, it is the holder deadline. In
	// a read, it is when the lease expires unless it is renewed. It is absent after a release, and
	// in stale reads.
	ExpiresAt string `json:"expires_at,omitempty"`
	// Version is the fencing token, below 2^53.
	Version uint64 `json:"version"`
	// Shared means that others can share the lock. Permit is the number of the holder's permit, or
	// nil if the lock has no permits.
	Shared bool `json:"shared,omitempty"`
	Permit *int `json:"permit,omitempty"`
}

func answerLock(w http.ResponseWriter, l *api.PlainLock, err error) {
	if err != nil {
		refuse(w, err)
		return
	}
	out := lock{
		Key: l.GetLock(), Owner: l.GetOwner(), TTL: durationText(l.GetTtlNanos()), Version: l.GetToken(),
		Shared: l.GetMode() == api.Mode_MODE_SHARED, Permit: permitOf(l.GetMode(), l.GetPermit()),
	}
	if at := l.GetExpiresUnixNanos(); at != 0 {
		out.ExpiresAt = stamp(time.Unix(0, at))
	}
	answer(w, http.StatusOK, lockBody{Success: true, Lock: out})
}

// readLock is a lock in the answer to a read. It has the fields of lock and more.
type readLock struct {
	lock
	LeaseLeft string            `json:"lease_left,omitempty"`
	Agent     string            `json:"agent,omitempty"`
	Session   string            `json:"session,omitempty"`
	User      string            `json:"user,omitempty"`
	PID       int32             `json:"pid,omitempty"`
	Command   string            `json:"command,omitempty"`
	Waiters   uint64            `json:"waiters"`
	Revoked   bool              `json:"revoked"`
	Metadata  map[string]string `json:"metadata"`
	// Kept is the rest of the minimum time of a lock whose holder is gone.
	Kept string `json:"kept,omitempty"`
	// HolderCount is how many holders there are, if several. Holders may list fewer.
	HolderCount uint64 `json:"holder_count,omitempty"`
	// Holders is set for shared locks and locks with permits. With people=true, Holders and Queue
	// are set for every lock.
	Holders []lockHolder `json:"holders,omitempty"`
	Queue   []waiter     `json:"queue,omitempty"`
}

// lockHolder is a holder in the answer to a read. The fields other than holder, User, Permits
// and Command are set only with people=true.
type lockHolder struct {
	holder
	// Process says whether the holder's process lives.
	Process   string `json:"process,omitempty"`
	LeaseLeft string `json:"lease_left,omitempty"`
	// HeldFor is how long the holder has held the lock. It is absent if the leader does not know.
	HeldFor string `json:"held_for,omitempty"`
	// HeldAtLeast is a lower bound, in place of HeldFor.
	HeldAtLeast string `json:"held_at_least,omitempty"`
	PID         int32  `json:"pid,omitempty"`
	// WaitsFor is another lock that the holder is waiting for. WaitsForOwner is that lock's holder.
	WaitsFor      string `json:"waits_for,omitempty"`
	WaitsForOwner string `json:"waits_for_owner,omitempty"`
	User          string `json:"user,omitempty"`
	// Permits is how many permits the holder has asked for.
	Permits uint32 `json:"permits,omitempty"`
	Command string `json:"command,omitempty"`
}

// waiter is a request in the queue of a lock.
type waiter struct {
	Owner    string `json:"owner"`
	Agent    string `json:"agent,omitempty"`
	Session  string `json:"session,omitempty"`
	Priority int32  `json:"priority"`
	Shared   bool   `json:"shared,omitempty"`
	// ExpectedWait is an estimate. It is absent if there is none.
	ExpectedWait string `json:"expected_wait,omitempty"`
	// Waited is how long the request has waited at least. It is absent in stale reads.
	Waited  string `json:"waited,omitempty"`
	User    string `json:"user,omitempty"`
	PID     int32  `json:"pid,omitempty"`
	Command string `json:"command,omitempty"`
}

func (h *Handler) readLock(l *api.LockInfo) readLock {
	out := readLock{
		lock: lock{
			Key: l.GetName(), Owner: l.GetHolder().GetOwner(), TTL: durationText(l.GetTtlNanos()), Version: l.GetHolder().GetToken(),
			Shared: l.GetMode() == api.Mode_MODE_SHARED, Permit: permitOf(l.GetMode(), l.GetHolder().GetPermit()),
		},
		Agent: l.GetHolder().GetAgent(), Session: hex.EncodeToString(l.GetHolder().GetSession()),
		Waiters: l.GetWaiters(), Revoked: l.GetRevoked(), Metadata: l.GetMetadata(), User: l.GetHolder().GetUser(),
		PID: l.GetHolder().GetPid(), Command: l.GetHolder().GetCommand(),
	}
	if out.Metadata == nil {
		out.Metadata = map[string]string{}
	}
	if l.GetHolders() > 1 {
		out.HolderCount = l.GetHolders()
	}
	out.Kept = durationOrEmpty(l.GetKeptNanos())
	for _, h := range l.GetHeldBy() {
		one := lockHolder{holder: holder{
			Owner: h.GetOwner(), Version: h.GetToken(), Agent: h.GetAgent(), Session: hex.EncodeToString(h.GetSession()),
			Permit: permitOf(l.GetMode(), h.GetPermit()),
		}, WaitsFor: h.GetWaitsFor(), WaitsForOwner: h.GetWaitsForOwner(), User: h.GetUser(), PID: h.GetPid(), Permits: h.GetPermits(), Command: h.GetCommand()}
		if h.GetProcess() != api.Process_PROCESS_UNSPECIFIED {
			one.Process = strings.ToLower(strings.TrimPrefix(h.GetProcess().String(), "PROCESS_"))
		}
		if h.GetHeldNanos() != 0 {
			one.HeldFor = roundedDurationText(h.GetHeldNanos())
		}
		one.HeldAtLeast = durationOrEmpty(uint64(time.Duration(h.GetHeldAtLeastNanos()).Truncate(time.Millisecond)))
		if h.LeaseLeftNanos != nil {
			one.LeaseLeft = roundedDurationText(h.GetLeaseLeftNanos())
		}
		out.Holders = append(out.Holders, one)
	}
	for _, w := range l.GetQueue() {
		out.Queue = append(out.Queue, waiter{
			Owner: w.GetOwner(), Agent: w.GetAgent(), Session: hex.EncodeToString(w.GetSession()), Priority: w.GetPriority(),
			Shared: w.GetMode() == api.Mode_MODE_SHARED, ExpectedWait: durationOrEmpty(w.GetExpectedWaitNanos()),
			Waited: durationOrEmpty(uint64(time.Duration(w.GetWaitedNanos()).Truncate(time.Millisecond))), User: w.GetUser(),
			PID: w.GetPid(), Command: w.GetCommand(),
		})
	}
	if l.LeaseLeftNanos != nil {
		out.LeaseLeft = roundedDurationText(l.GetLeaseLeftNanos())
		out.ExpiresAt = stamp(h.c.Now().Add(time.Duration(l.GetLeaseLeftNanos())))
	}
	return out
}

// roundedDurationText formats a duration, rounded to milliseconds.
func roundedDurationText(nanos uint64) string {
	return durationText(uint64(time.Duration(nanos).Round(time.Millisecond)))
}

func durationOrEmpty(nanos uint64) string {
	if nanos == 0 {
		return ""
	}
	return durationText(nanos)
}

// durationText formats a duration in seconds, such as "30s" or "0.2s", as protobuf's JSON does. Clients
// then need not parse minutes or hours.
func durationText(nanos uint64) string {
	text := fmt.Sprintf("%d.%09d", nanos/1e9, nanos%1e9)
	return strings.TrimRight(strings.TrimRight(text, "0"), ".") + "s"
}

func stamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

func answer(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(body) // it fails only if the caller hung up: JSON can represent all our types
}
