// Others has the parts of tests/bench/speed that need modules which RaftLock does not depend on. It is a module of its own, and
// tests/bench/speed builds and starts it:
//
//   - the driver for etcd: applications that use package concurrency of etcd's client, as its documentation shows. The
//     servers are etcd's own program, which this module names as a tool.
//   - the driver for Redlock, if the argument is "redlock": applications that use the library redsync with go-redis.
package main
