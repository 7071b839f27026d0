package tenants

import (
	"slices"
	"strings"
	"time"
)

// Tenant is one entry of the tenants file. It is never modified: a reload makes a new one.
type Tenant struct {
	Name string
	// Prefixes has at least one element. The empty prefix stands for all locks.
	Prefixes []string
	Quotas   Quotas
}

// Quotas limit what a tenant takes from the cluster. All are positive.
type Quotas struct {
	Sidecars          int
	Memory            int64 // bytes of the replicated state
	RequestsPerSecond int
}

// Has reports whether the tenant may use a lock, or all locks that begin with name.
func (t *Tenant) Has(name string) bool {
	return slices.ContainsFunc(t.Prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Login is what a valid token proves.
type Login struct {
	Tenant *Tenant
	// Pod is the pod that the token was issued for, or empty for a token from the tenants file.
	Pod string
	// Credential tells an operator which token and certificate are in use. It is not secret.
	Credential string
	// Expires is zero for a token that does not expire.
	Expires time.Time

	// DefaultPrefix and OwnPrefix are only what the sidecar says, as in linkpb.Login.
	DefaultPrefix *string
	OwnPrefix     bool
	// Pins are the certificates that the sidecar says it accepts, or nil if that is unknown.
	Pins []string

	registry *Registry // that has admitted the token
}

// TenantLacks reports whether the tenants file now has no token of this tenant whose hash begins with prefix.
func (l *Login) TenantLacks(prefix string) bool {
	if l.registry == nil || prefix == l.Credential {
		return false
	}
	l.registry.mu.Lock()
	defer l.registry.mu.Unlock()
	for hash, g := range l.registry.grants {
		if g.tenant.Name == l.Tenant.Name && strings.HasPrefix(hash, prefix) {
			return false
		}
	}
	return true
}

// pinsMax limits what the leader keeps and lists for each sidecar.
const pinsMax = 8

// SetPins keeps the pins of a login, unless they are too many or malformed.
func (l *Login) SetPins(pins []string) {
	if len(pins) <= pinsMax && !slices.ContainsFunc(pins, func(pin string) bool { return !tokenHash.MatchString(pin) }) {
		l.Pins = pins
	}
}
