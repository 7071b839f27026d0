package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/names"
)

// The state counts the memory of each tenant, so that a leader can enforce quotas. No result of Apply
// depends on these counts.

// RecordBytes is about how much more memory a session or a request takes than its place in a snapshot.
const RecordBytes = 192

// pairBytes is the same for a pair of metadata. A request can have two thousand.
const pairBytes = 32

func (req *request) overhead() int64 { return RecordBytes + pairBytes*int64(len(req.metadata())) }

// TenantOf returns the tenant of an identity such as "uid:1000@shop/web-1", or "" if the identity
// is a host's.
func TenantOf(identity string) string { return names.SplitIdentity(identity).Tenant }

// TenantBytes returns about how much memory a tenant's sessions, requests and kept locks take.
func (s *State) TenantBytes(tenant string) int64 { return s.tenants[tenant] }

// charge adds to the memory of the tenant that has this identity, if there is one.
func (s *State) charge(identity string, bytes int64) {
	if tenant := TenantOf(identity); tenant != "" {
		if s.tenants[tenant] += bytes; s.tenants[tenant] == 0 {
			delete(s.tenants, tenant)
		}
	}
}

// payer returns the identity whose tenant is charged for a request.
func (s *State) payer(req *request) string {
	switch {
	case req.state == stateKept:
		return keptUser(req)
	case len(s.tenants) == 0: // no tenant has a session, so the lookup can be saved
		return ""
	}
	return s.session(req.session).identity
}

// AddsRecord is a stricter Adds: it also reports the answers, tombstones, processes, request ids and
// reasons that c may add. It ignores c's acknowledgements, and the answer to a release that ends a hold.
func (s *State) AddsRecord(c *command.Command) bool {
	isNew := func(seq uint64) bool { return seq != 0 && s.request(ID(c.Session), seq) == nil }
	if r := c.GetRelease(); r != nil {
		hold := s.request(ID(c.Session), r.Hold)
		return isNew(c.Seq) && (hold == nil || hold.state != stateHolding || !hold.isNamedBy(r.Token))
	}
	return s.Adds(c) || s.AddsRequestID(c) || c.GetJoin() != nil || isNew(c.Seq) || isNew(c.GetCancel().GetTarget()) ||
		c.GetReclaim().GetHow() == command.Reclaim_HOW_REVOKE
}

// Holders returns how many holds a lock has, if it is shared or a semaphore.
func (s *State) Holders(name string) int { return int(s.lock(name).shares) }

// evict ends a tenant's session that has the id of a plain session. Those ids are a public hash, so
// a tenant could otherwise keep any owner from taking any lock. It reports whether it has ended sess.
func (s *State) evict(sess *session) bool {
	if s.version < command.VersionTenants || TenantOf(sess.identity) == "" {
		return false
	}
	sess = s.editable(sess)
	for !sess.deleted {
		s.endSession(sess, command.EndReason_END_REASON_FORCED)
	}
	return true
}
