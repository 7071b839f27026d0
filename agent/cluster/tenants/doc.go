// Package tenants says who may use the cluster without its key: it reads the tenants file, and checks
// tokens. agent/cluster/leader enforces what a tenant may do.
package tenants
