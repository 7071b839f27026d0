package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	limitMax = 1000
	// metadataPrefix is the start of each parameter that filters by metadata, such as
	// metadata.host=db1.
	metadataPrefix = "metadata."
)

// notHeld makes the error for a lock that nobody holds. RaftLock does not store such a
// lock, so there is nothing to show.
func notHeld(key string) error {
	text := fmt.Sprintf("nobody holds the lock %s: POST /locks/acquire takes it", quoted(key))
	return local(codes.NotFound, api.Reason_REASON_NOT_FOUND, text)
}

type getBody struct {
	Success bool     `json:"success"`
	Lock    readLock `json:"lock"`
	Stale   bool     `json:"stale"`
	Index   uint64   `json:"index"`
}

type listBody struct {
	Success bool       `json:"success"`
	Locks   []readLock `json:"locks"`
	// Next is the value of the parameter "after" that asks for the next page. It is
	// absent on the last page.
	Next  string `json:"next,omitempty"`
	Stale bool   `json:"stale"`
	Index uint64 `json:"index"`
}

func (h *Handler) getLock(w http.ResponseWriter, r *http.Request) {
	key, err := keyOf(r)
	if err != nil {
		refuse(w, err)
		return
	}
	q := &api.GetRequest{Lock: key}
	if err := parameters(r, func(name, value string) (err error) {
		switch name {
		case "stale":
			q.Stale, err = parseBool(name, value)
		case "people":
			q.People, err = parseBool(name, value)
		default:
			err = unknownParameter(name, "people, stale")
		}
		return err
	}); err != nil {
		refuse(w, err)
		return
	}
	a, err := h.c.API.Get(r.Context(), q)
	switch {
	case err != nil:
		refuse(w, err)
	case !a.GetLock().GetHeld():
		refuse(w, notHeld(key))
	default:
		answer(w, http.StatusOK, getBody{Success: true, Lock: h.readLock(a.Lock), Stale: a.Stale, Index: a.Index})
	}
}

func (h *Handler) list(w http.ResponseWriter, r *http.Request) {
	q := &api.ListRequest{}
	if err := parameters(r, func(name, value string) error { return listParameter(q, name, value) }); err != nil {
		refuse(w, err)
		return
	}
	a, err := h.c.API.List(r.Context(), q)
	if err != nil {
		refuse(w, err)
		return
	}
	out := listBody{Success: true, Locks: []readLock{}, Next: a.GetNext(), Stale: a.GetStale(), Index: a.GetIndex()}
	for _, l := range a.GetLocks() {
		out.Locks = append(out.Locks, h.readLock(l))
	}
	answer(w, http.StatusOK, out)
}

func listParameter(q *api.ListRequest, name, value string) (err error) {
	switch name {
	case "prefix":
		q.Prefix = value
	case "pattern":
		q.Pattern = value
	case "owner":
		q.Owner = value
	case "after":
		q.After = value
	case "contested":
		q.Contested, err = parseBool(name, value)
	case "held":
		q.Held, err = parseBool(name, value)
	case "people":
		q.People, err = parseBool(name, value)
	case "expiring":
		var d duration
		if err := d.set(value); err != nil {
			return invalid("%s: %v", name, err)
		}
		q.ExpiringNanos, err = uint64(d), d.within(name, 1, ttlMax)
	case "stale":
		q.Stale, err = parseBool(name, value)
	case "limit":
		n, wrong := strconv.ParseUint(value, 10, 32)
		if wrong != nil || n < 1 || n > limitMax {
			return invalid("limit=%s: give a number from 1 to %d", quoted(value), limitMax)
		}
		q.Limit = uint32(n)
	default:
		key, ok := strings.CutPrefix(name, metadataPrefix)
		if !ok || key == "" {
			return unknownParameter(name, "prefix, pattern, owner, held, contested, expiring, metadata.NAME, after, limit, people, stale")
		}
		if q.Metadata == nil {
			q.Metadata = make(map[string]string)
		}
		q.Metadata[key] = value
	}
	return err
}

// parameters calls take for each parameter of the query. Each may be there only once,
// and must have a value. An empty value such as "prefix=" would select every lock, probably by
// mistake.
func parameters(r *http.Request, take func(name, value string) error) error {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return invalid("invalid query (%v): write a percent sign as %%25, a semicolon as %%3B", err)
	}
	for name, all := range values {
		switch {
		case len(all) > 1:
			return invalid("%s appears %d times; give it only once", quoted(name), len(all))
		case all[0] == "" && !strings.HasPrefix(name, metadataPrefix):
			return invalid("%s has no value: give one, or leave it out", quoted(name))
		}
		if err := take(name, all[0]); err != nil {
			return err
		}
	}
	return nil
}

func unknownParameter(name, known string) error {
	return invalid("unknown parameter %s; the parameters are: %s", quoted(name), known)
}

func parseBool(name, value string) (bool, error) {
	b, err := strconv.ParseBool(value) // True and 1 are what some languages write
	if err != nil {
		return false, invalid("%s=%s: give true or false", name, quoted(value))
	}
	return b, nil
}
