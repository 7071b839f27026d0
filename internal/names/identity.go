package names

import "strings"

// Identity has the parts of a user's name in the cluster, such as "uid:1000@web-1" on a host, or
// "uid:1000@shop/web-1" in a pod of the tenant shop.
type Identity struct {
	User  string // "uid:1000"
	Agent string // "web-1" or "shop/web-1"
	// Tenant is "" on a host. No release allows a slash in a host's name.
	Tenant string
}

// SplitIdentity returns the parts of an identity.
//
// A host's name may contain "@", and its users' names never do, so the first "@" separates them. A
// tenant's sidecar has no "@" in its name, but may give its users any name, so there the last one does.
func SplitIdentity(identity string) Identity {
	last := strings.LastIndexByte(identity, '@')
	if tenant, _, isTenant := strings.Cut(identity[last+1:], "/"); isTenant {
		return Identity{User: identity[:max(last, 0)], Agent: identity[last+1:], Tenant: tenant}
	}
	user, agent, _ := strings.Cut(identity, "@")
	return Identity{User: user, Agent: agent}
}
