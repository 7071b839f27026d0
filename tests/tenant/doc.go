// Package tenant tests tenants' sidecars on real processes. "make tenant-test" also runs the tests of
// all clients through such a sidecar.
package tenant
