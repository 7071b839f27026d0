// Package sqltest tests package sqlguard on real databases: SQLite, and a PostgreSQL server that
// the test starts. It is a module of its own, so that the drivers are no dependency of RaftLock,
// and has nothing but tests.
//
// The programs initdb and postgres must be installed (Debian: postgresql). The server has a
// temporary directory, listens only on a Unix socket there, and ends with the test.
package sqltest
