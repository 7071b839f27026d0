// Package fence tests what "raftlock fence" prints, and the pages docs/fencing*.md, on real
// PostgreSQL, PgBouncer, MariaDB and Redis servers. It has nothing but tests.
//
// Each server has a temporary directory, listens only on a Unix socket there, and ends with its test.
// The tests use the stores' command-line clients, so that the module needs no database driver.
// The recipes that need large frameworks run in "make release-check STEPS=clients".
//
// If RAFTLOCK_OTHER_STORES names a directory with mysqld, mysql, valkey-server and valkey-cli, these
// take the place of MariaDB and Redis:
//
//	micromamba create --prefix /tmp/stores --channel conda-forge mysql-server mysql-client valkey-server
//	RAFTLOCK_SLOW=1 RAFTLOCK_OTHER_STORES=/tmp/stores/bin go test ./tests/fence
//
// RAFTLOCK_OTHER_POSTGRES likewise names a directory with the programs of another PostgreSQL.
//
// tests/bench/README.md has the commands of the benchmarks.
package fence
