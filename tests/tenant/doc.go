// Package tenant tests tenants' sidecars on real processes. "make release-check STEPS=clients" also runs the tests of
// all clients through such a sidecar.
package tenant
