package service

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/errortext"
)

// Prefix is what a tenant's sidecar puts before the lock names of its applications. A name that
// begins with a slash is a full name instead. The empty Prefix changes nothing.
//
// This is a convenience: the leader decides which names a tenant may use.
type Prefix string

// full returns the cluster's name for an application's name.
func (p Prefix) full(name string) string {
	rest, absolute := strings.CutPrefix(name, "/")
	switch {
	case p == "" || name == "":
		return name
	case !absolute:
		return string(p) + name
	case p.Short(rest) != name:
		return name // see Check
	}
	return rest
}

// Short returns the application's name for a name of the cluster.
func (p Prefix) Short(name string) string {
	rest, own := strings.CutPrefix(name, string(p))
	if p == "" || name == "" || own && rest != "" && rest[0] != '/' {
		return rest
	}
	return "/" + name
}

// Check complains about the full name of a lock that has a short one. The SDKs would take the two
// names for two locks.
func (p Prefix) Check(name string) (complaint string) {
	if rest, absolute := strings.CutPrefix(name, "/"); absolute && p != "" && rest != "" && p.Short(rest) != name {
		return fmt.Sprintf("lock: write %s instead of %s, because this sidecar adds the prefix %s", errortext.Quote(p.Short(rest)), errortext.Quote(name), errortext.Quote(string(p)))
	}
	return ""
}

// add changes the names in a request to the cluster's.
func (p Prefix) add(request proto.Message) {
	switch q := request.(type) {
	case *api.ListRequest:
		p.addToSelection(&q.Prefix, &q.Pattern)
	case *api.WatchRequest:
		p.addToSelection(&q.Prefix, &q.Pattern)
	case *api.FindHoldsRequest:
		if q.Pattern != "" || q.Owner != "" || q.User != "" { // otherwise it is invalid
			q.Pattern = cmp.Or(q.Pattern, "*")
			p.addToSelection(new(string), &q.Pattern)
		}
	}
	eachName(request, func(name *string) { *name = p.full(*name) })
}

// addToSelection changes the prefix and pattern of a list. They select either short names or,
// with a leading slash, full ones.
func (p Prefix) addToSelection(prefix, pattern *string) {
	switch {
	case p == "":
	case strings.HasPrefix(cmp.Or(*prefix, *pattern), "/"):
		*prefix, *pattern = strings.TrimPrefix(*prefix, "/"), strings.TrimPrefix(*pattern, "/")
	case *pattern != "":
		*prefix, *pattern = string(p)+*prefix, string(p)+*pattern
	default:
		*prefix = string(p) + *prefix
	}
	if literal := fsm.FixedStart(*pattern); strings.HasPrefix(literal, *prefix) {
		*prefix = literal // the leader refuses a list whose prefix is not the tenant's
	}
}

// strip changes the names in a response to the application's.
func (p Prefix) strip(response proto.Message) {
	eachName(response, func(name *string) { *name = p.Short(*name) })
}

// eachName visits every lock name in a message of the API. A test compares it with the API's fields.
func eachName(message proto.Message, visit func(*string)) {
	if !message.ProtoReflect().IsValid() {
		return
	}
	switch m := message.(type) {
	case *api.SessionRequest:
		eachName(cmp.Or(m.GetAcquire(), m.GetTake().GetAcquire()), visit)
		eachNameIn(m.GetReconcile().GetNamed(), visit)
	case *api.SessionResponse:
		eachName(cmp.Or(m.GetAnswer().GetStanding(), m.GetUpdate().GetStanding(), m.GetConverted().GetStanding()), visit)
		eachNameIn(m.GetReconciled().GetStandings(), visit)
		for _, a := range m.GetReconciled().GetAnswers() {
			eachName(a.Standing, visit)
		}
	case *api.TakeRequest:
		eachName(m.Acquire, visit)
	case interface{ GetLock() *api.PlainLock }:
		eachName(m.GetLock(), visit)
	case *api.GetResponse:
		eachName(m.Lock, visit)
	case *api.GetSeveralRequest:
		for i := range m.Locks {
			visit(&m.Locks[i])
		}
	case *api.GetSeveralResponse:
		for _, r := range m.Results {
			eachName(r.Response, visit)
		}
	case *api.ListRequest:
		visit(&m.After)
	case *api.ListResponse:
		visit(&m.Next)
		eachNameIn(m.Locks, visit)
	case *api.LockInfo:
		visit(&m.Name)
		eachName(m.Holder, visit)
		eachNameIn(m.HeldBy, visit)
	case *api.Holder:
		visit(&m.WaitsFor)
	case *api.WatchResponse:
		for _, c := range m.Changes {
			visit(&c.Lock)
			eachName(c.Holder, visit)
		}
	case *api.FindHoldsRequest:
		visit(&m.After)
	case *api.FindHoldsResponse:
		visit(&m.Next)
		eachNameIn(m.Holds, visit)
	case interface{ GetHolds() []*api.MatchingHold }:
		eachNameIn(m.GetHolds(), visit)
	case interface{ GetLock() string }:
		name := m.GetLock()
		visit(&name)
		r := message.ProtoReflect()
		r.Set(r.Descriptor().Fields().ByName("lock"), protoreflect.ValueOfString(name))
	}
}

func eachNameIn[M proto.Message](all []M, visit func(*string)) {
	for _, m := range all {
		eachName(m, visit)
	}
}
