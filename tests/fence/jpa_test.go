package fence

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// request is followed by one of the ways of testdata/jpa/shop/App.java.
const request = "sh request.sh "

func followJPA(p *project, boot string) {
	code := "package shop;\n" + blocks(p.t, recipes, "Spring with JPA", 1)[0]
	p.useJava("target/dependency/*")
	p.copyApplication("jpa")
	p.write("request.sh", `curl --silent --show-error --fail-with-body --noproxy '*' -X POST "http://127.0.0.1:$(cat port)/$1/$LINE"`)
	p.succeeds(`mvn --batch-mode -Dmaven.repo.local="$TREE/.bin/maven" -Dboot.version=` + boot + ` dependency:copy-dependencies
		mkdir cache; mv target/dependency/*jcache* cache; psql --set ON_ERROR_STOP=1 -f fence.sql`)
	p.createNote()

	stop := p.startJPA(code, "")
	p.changesUntilStale(p.pg, request+"after-a-query", "a", staleToken)
	for _, way := range []string{"first", "after-a-query", "after-a-read-only-query", "with-a-proxy", "with-an-empty-proxy", "outside-a-request"} {
		p.losesNoUpdate(p.pg, request+way)
	}
	for _, way := range []string{"in-a-transaction", "with-an-unsaved-report", "with-an-unsaved-note"} {
		p.refusesAtOnce(p.pg, request+way, "commit before you call")
		p.hasLine(p.pg, "notes", "earlier", way)
	}
	p.succeeds("LINE=a " + request + "before-a-change")
	p.hasLine(p.pg, "notes", "later", "a change after the call")
	p.emptyReport(p.pg)
	p.succeeds("LINE=a " + request + "again-after-a-refusal")
	p.hasLine(p.pg, "notes", "saved", "a commit after a refusal")
	p.hasLine(p.pg, "reports", "a", "a second call")
	p.pg.connect(p.t).run(p.pg.alone("report", 1<<53))
	p.succeeds("LINE=a " + request + "after-a-failure")
	p.hasLine(p.pg, "notes", "loaded again", "a stale token")
	p.outlastsAFullPool()
	stop()

	withoutRefresh := p.changed(code, "entities.refresh(report);", "")
	stop = p.startJPA(withoutRefresh, "")
	p.losesAnUpdate(p.pg, request+"after-a-query")
	stop()

	// Only the second-level cache can be out of date here. Two connections are enough for any number of waiters.
	const cached = "-cp \"$CLASSPATH:cache/*\" -Dspring.jpa.open-in-view=false -Dspring.datasource.hikari.maximum-pool-size=2 " +
		"-Dspring.jpa.properties.hibernate.cache.region.factory_class=jcache"
	for _, c := range []struct{ code, want string }{{code, "b"}, {withoutRefresh, "ab"}} {
		stop = p.startJPA(c.code, cached)
		p.emptyReport(p.pg)
		p.succeeds("LINE=a " + request + "after-a-query")
		p.emptyReport(p.pg)
		p.succeeds("LINE=b " + request + "after-a-query")
		p.hasLine(p.pg, "reports", c.want, "another program has emptied a cached row")
		p.emptyReport(p.pg)
		b := p.blockCallers()
		for range 4 {
			b.queue("LINE=a " + request + "after-a-query")
		}
		b.release()
		stop()
	}
}

// outlastsAFullPool lets ten waiters take all of Boot's connections, behind a caller that has none.
// They must give up before that caller's wait for a connection fails.
func (p *project) outlastsAFullPool() {
	p.emptyReport(p.pg)
	b := p.blockCallers()
	b.queue("LINE=a " + request + "first")
	for range 10 {
		b.queue("LINE=b " + request + "after-a-query || true")
	}
	b.release()
	// A waiter that has not given up yet adds its line after the first caller's.
	if got := p.pg.connect(p.t).run("SELECT line FROM reports;"); !strings.HasPrefix(got, "a") || len(got) > 10 {
		p.t.Errorf("the row has %q, want the first caller's \"a\" and fewer than ten other lines", got)
	}
}

// startJPA runs the application with a recipe, and with further options of the JVM.
func (p *project) startJPA(recipe, options string) (stop func()) {
	// outlastsAFullPool needs the printed timeout, which p.write would raise.
	must(p.t, os.WriteFile(filepath.Join(p.dir, "shop", "Reports.java"), []byte(recipe), 0o600))
	p.succeeds("rm -f port; javac -proc:none -Xlint:all,-path,-classfile -Werror shop/*.java")
	cmd := exec.Command("bash", "-c", "exec java -Djava.io.tmpdir=$PWD "+options+" shop.App --server.address=127.0.0.1 --server.port=0 "+
		"--spring.datasource.url='jdbc:postgresql://"+relay(p.t, p.pg.Socket)+"/postgres?user=app'")
	cmd.Dir, cmd.Env = p.dir, p.env
	app := devagent.Run(p.t, cmd)
	devagent.Await(p.t, patience, "the application", func() bool {
		port, _ := os.ReadFile(filepath.Join(p.dir, "port"))
		return len(port) > 0
	})
	return func() { app.Stop(syscall.SIGTERM) }
}
