package fence

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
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
	// Debian keeps the servers out of a user's PATH. The psql there is a script, which starts slowly.
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if other := os.Getenv("RAFTLOCK_OTHER_POSTGRES"); other != "" {
		dirs = []string{other}
	}
	_ = os.Setenv("PATH", strings.Join(append(dirs, os.Getenv("PATH"), "/usr/sbin"), ":"))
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

// A home is the directory of a server. If the tests run as root, it belongs to nobody, because
// the servers refuse to run as root.
type home struct {
	t     testing.TB
	dir   string
	owner *syscall.Credential
}

func newHome(t testing.TB) home {
	dir, err := os.MkdirTemp("", "rl") // short: socket paths have a length limit
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := home{t: t, dir: dir}
	if os.Getuid() == 0 {
		nobody, err := user.Lookup("nobody")
		must(t, err)
		uid, _ := strconv.Atoi(nobody.Uid)
		gid, _ := strconv.Atoi(nobody.Gid)
		must(t, os.Chown(dir, uid, gid))
		h.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	return h
}

func (h home) command(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = h.dir, []string{"PATH=" + os.Getenv("PATH")}, &syscall.SysProcAttr{Credential: h.owner}
	return cmd
}

func (h home) run(args ...string) {
	h.t.Helper()
	if out, err := h.command(args...).CombinedOutput(); err != nil {
		h.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// awaitAnswer returns when the store answers a statement.
func (s store) awaitAnswer(t testing.TB, statement string) {
	t.Helper()
	await(t, s.Socket, func() bool {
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
	needs.Programs(t, "initdb", "postgres", "psql")
	h := newHome(t)
	h.run("initdb", "--pgdata=data", "--username=admin", "--auth=trust", "--encoding=UTF8", "--no-sync")
	server := h.command("postgres", "-D", "data", "-k", h.dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "jit=off")
	for _, setting := range settings {
		server.Args = append(server.Args, "-c", setting)
	}
	stop := devagent.Run(t, server)
	t.Cleanup(func() { // after a kill it would leave shared memory behind
		_ = server.Process.Signal(syscall.SIGINT)
		stop()
	})
	s := store{Kind: postgres, Socket: filepath.Join(h.dir, ".s.PGSQL.5432"), Client: psql(h.dir, "app"), admin: psql(h.dir, "admin")}
	s.asAdmin().awaitAnswer(t, "CREATE USER app; GRANT CREATE ON SCHEMA public TO app; GRANT CREATE ON DATABASE postgres TO app;")
	s.install(t, source(t, postgres))
	return s
}

// startPgBouncer puts a pool in transaction mode before a server.
func startPgBouncer(t testing.TB, s store) store {
	needs.Programs(t, "pgbouncer")
	h := newHome(t)
	settings := fmt.Sprintf("[databases]\npostgres = host=%s user=app\n[pgbouncer]\nunix_socket_dir = %s\nlisten_port = 5432\nauth_type = any\npool_mode = transaction\n",
		filepath.Dir(s.Socket), h.dir)
	must(t, os.WriteFile(filepath.Join(h.dir, "pgbouncer.ini"), []byte(settings), 0o644))
	devagent.Run(t, h.command("pgbouncer", "pgbouncer.ini"))
	s.Socket, s.Client = filepath.Join(h.dir, ".s.PGSQL.5432"), psql(h.dir, "app")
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
	h := newHome(t)
	s := store{Kind: mysql, Socket: filepath.Join(h.dir, "socket")}
	data := []string{"--datadir=" + filepath.Join(h.dir, "data"), "--tmpdir=" + h.dir, "--innodb-flush-log-at-trx-commit=0"}
	h.run(append(create, data...)...)
	devagent.Run(t, h.command(append([]string{server, "--no-defaults", "--skip-networking", "--loose-mysqlx=OFF", "--skip-log-bin", "--socket=" + s.Socket}, data...)...))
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
	server, program := "redis-server", "redis-cli"
	if otherStores != "" {
		server, program = filepath.Join(otherStores, "valkey-server"), filepath.Join(otherStores, "valkey-cli")
	}
	needs.Programs(t, server, program)
	h := newHome(t)
	s := store{Kind: redis, Socket: filepath.Join(h.dir, "socket")}
	devagent.Run(t, h.command(server, "--port", "0", "--unixsocket", s.Socket, "--save", ""))
	s.Client = []string{program, "-s", s.Socket}
	s.awaitAnswer(t, "PING")
	s.Script = s.connect(t).run("SCRIPT LOAD " + s.quote(source(t, redis)))
	return s
}

// A group runs subtests side by side. They mostly wait, so they are not limited to the number of cores.
type group struct {
	sync.WaitGroup
	t *testing.T
}

func (g *group) run(name string, test func(*testing.T)) { g.Go(func() { g.t.Run(name, test) }) }
