package fence

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const root = "../.."

var (
	bin         string
	otherStores = os.Getenv("RAFTLOCK_OTHER_STORES")
)

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError) // locks are lost on purpose
	if settings := os.Getenv(holderVariable); settings != "" {
		runHolder(settings)
		return
	}
	needs.SlowPackage(m)
	devagent.FindServers()
	os.Exit(devagent.Main(m, root, &bin))
}

// A kind is the argument of "raftlock fence".
type kind string

const (
	postgres kind = "postgres"
	mysql    kind = "mysql"
	redis    kind = "redis"
)

// A store is a running server with the fence. Its clients are the user app, which is no superuser.
type store struct {
	Kind   kind
	Socket string
	Client []string
	// Script is the SHA-1 of the fence in Redis.
	Script string
	// admin is the command of a superuser's client.
	admin []string
}

func (s store) asAdmin() store {
	s.Client = s.admin
	return s
}

// quote makes a string literal.
func (s store) quote(text string) string {
	switch s.Kind {
	case redis:
		return strconv.Quote(text)
	case mysql:
		text = strings.ReplaceAll(text, `\`, `\\`)
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}

// fence returns the line that checks a token.
func (s store) fence(resource string, token any) string {
	format := map[kind]string{
		postgres: "SELECT raftlock_fence(%s, %v);", mysql: "CALL raftlock_fence(%s, %v);", redis: "EVALSHA " + s.Script + " 1 %s %v PING",
	}[s.Kind]
	return fmt.Sprintf(format, s.quote(resource), token)
}

// alone returns a transaction that only checks a token.
func (s store) alone(resource string, token any) string {
	if s.Kind == redis {
		return s.fence(resource, token)
	}
	return "BEGIN;" + s.fence(resource, token) + "COMMIT;"
}

// begin starts a transaction at an isolation level.
func (s store) begin(level string) string {
	if s.Kind == mysql {
		return "SET TRANSACTION ISOLATION LEVEL " + level + "; BEGIN;"
	}
	return "BEGIN ISOLATION LEVEL " + level + ";"
}

var levels = []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}

func source(t testing.TB, of kind) string {
	t.Helper()
	out, err := exec.Command(filepath.Join(bin, "raftlock"), "fence", string(of)).Output()
	must(t, err)
	return string(out)
}

// awaitAnswer returns when the store answers a statement.
func (s store) awaitAnswer(t testing.TB, statement string) {
	t.Helper()
	devagent.Await(t, patience, s.Socket, func() bool {
		if _, err := os.Stat(s.Socket); err != nil {
			return false
		}
		session, err := dial(s)
		must(t, err)
		defer session.close()
		_, err = session.do(statement)
		return err == nil
	})
}

// install runs a file of SQL on several connections at once, as instances that start together do.
func (s store) install(t testing.TB, sql string) {
	t.Helper()
	var all sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		c := s.connect(t)
		all.Go(func() { _, errs[i] = c.do(sql) })
	}
	all.Wait()
	must(t, errors.Join(errs...))
}

func psql(dir, user string) []string {
	return []string{"psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=VERBOSITY=verbose", "--host", dir, "--username", user, "postgres"}
}

// startPostgres takes further settings of the server as NAME=VALUE.
func startPostgres(t testing.TB, settings ...string) store {
	dir := devagent.StartPostgres(t, settings...)
	s := store{Kind: postgres, Socket: filepath.Join(dir, ".s.PGSQL.5432"), Client: psql(dir, "app"), admin: psql(dir, "admin")}
	s.asAdmin().awaitAnswer(t, "CREATE USER app; GRANT CREATE ON SCHEMA public TO app; GRANT CREATE ON DATABASE postgres TO app;")
	s.install(t, source(t, postgres))
	return s
}

// startPgBouncer puts a pool in transaction mode before a server.
func startPgBouncer(t testing.TB, s store) store {
	needs.Programs(t, "pgbouncer")
	h := devagent.NewServerHome(t)
	settings := fmt.Sprintf("[databases]\npostgres = host=%s user=app\n[pgbouncer]\nunix_socket_dir = %s\nlisten_port = 5432\nauth_type = any\npool_mode = transaction\n",
		filepath.Dir(s.Socket), h.Dir)
	must(t, os.WriteFile(filepath.Join(h.Dir, "pgbouncer.ini"), []byte(settings), 0o644))
	devagent.Run(t, h.Command("pgbouncer", "pgbouncer.ini"))
	s.Socket, s.Client = filepath.Join(h.Dir, ".s.PGSQL.5432"), psql(h.Dir, "app")
	s.awaitAnswer(t, "SELECT 1;")
	return s
}

func startMySQL(t testing.TB) store {
	server, program, create := "mariadbd", "mariadb", []string{"mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db", "--force"}
	if otherStores != "" {
		server, program = filepath.Join(otherStores, "mysqld"), filepath.Join(otherStores, "mysql")
		create = []string{server, "--no-defaults", "--initialize-insecure"}
	}
	needs.Programs(t, server, program, create[0])
	h := devagent.NewServerHome(t)
	s := store{Kind: mysql, Socket: filepath.Join(h.Dir, "socket")}
	data := []string{"--datadir=" + filepath.Join(h.Dir, "data"), "--tmpdir=" + h.Dir, "--innodb-flush-log-at-trx-commit=0"}
	h.Run(append(create, data...)...)
	devagent.Run(t, h.Command(append([]string{server, "--no-defaults", "--skip-networking", "--loose-mysqlx=OFF", "--skip-log-bin", "--socket=" + s.Socket}, data...)...))
	as := func(more ...string) []string {
		return append([]string{
			program, "--no-defaults", "--socket=" + s.Socket, "--default-character-set=utf8mb4", "--batch", "--skip-column-names", "--unbuffered", "--force", "--skip-reconnect",
		}, more...)
	}
	s.Client, s.admin = as("--user=app", "app"), as("--user=root")
	s.asAdmin().awaitAnswer(t, "CREATE DATABASE app; CREATE USER app@localhost; GRANT ALL ON app.* TO app@localhost;")
	s.install(t, source(t, mysql))
	return s
}

func startRedis(t testing.TB) store {
	s, _ := startRedisIn(t, devagent.NewServerHome(t))
	return s
}

// startRedisIn takes further arguments of the server.
func startRedisIn(t testing.TB, h devagent.ServerHome, args ...string) (store, *os.Process) {
	server, program := "redis-server", "redis-cli"
	if otherStores != "" {
		server, program = filepath.Join(otherStores, "valkey-server"), filepath.Join(otherStores, "valkey-cli")
	}
	needs.Programs(t, server, program)
	s := store{Kind: redis, Socket: filepath.Join(h.Dir, "socket")}
	cmd := h.Command(append([]string{server, "--port", "0", "--unixsocket", s.Socket, "--save", ""}, args...)...)
	devagent.Run(t, cmd)
	s.Client = []string{program, "-s", s.Socket}
	s.awaitAnswer(t, "PING")
	s.Script = s.connect(t).run("SCRIPT LOAD " + s.quote(source(t, redis)))
	return s, cmd.Process
}

// A group runs subtests side by side. They mostly wait, so they are not limited to the number of cores.
type group struct {
	sync.WaitGroup
	t *testing.T
}

func (g *group) run(name string, test func(*testing.T)) { g.Go(func() { g.t.Run(name, test) }) }
