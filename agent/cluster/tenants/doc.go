// Package tenants says who may use the cluster without its key: it reads the tenants file, and checks
// tokens. agent/cluster/leader enforces what a tenant may do.
//
// A valid token proves only who has it: a stolen one works until it expires or is removed. The package
// starts no lasting goroutine. Its caller runs Registry.Run and Accounts.Run.
package tenants
