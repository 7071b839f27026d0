package raftlock

import "strings"

// Servers such as Fiber reuse the memory of a request's strings. So whatever outlives a call, such as
// a lock, a queued request, a span or an iterator, gets a copy that shares no bytes with the caller's.

// cloneMetadata copies the keys and values too, which maps.Clone does not.
func cloneMetadata(m map[string]string) map[string]string {
	if m == nil {
		return nil
	}
	own := make(map[string]string, len(m))
	for k, v := range m {
		own[strings.Clone(k)] = strings.Clone(v)
	}
	return own
}

func (f Filter) clone() Filter {
	f.Prefix, f.Pattern, f.After = strings.Clone(f.Prefix), strings.Clone(f.Pattern), strings.Clone(f.After)
	f.Owner, f.Metadata = strings.Clone(f.Owner), cloneMetadata(f.Metadata)
	return f
}

func (f WatchFilter) clone() WatchFilter {
	f.Prefix, f.Pattern, f.After = strings.Clone(f.Prefix), strings.Clone(f.Pattern), strings.Clone(f.After)
	return f
}
