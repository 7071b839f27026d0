package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Each of these programs takes a lock, and prints its holder's command in brackets. OPTION is its client's option.
const (
	namedPython = `import os, raftlock
def main():
    with raftlock.Client(program_name=os.getenv("OPTION")) as client, client.lock("named", timeout=60):
        print(f"[{client.get('named').holder.command}]", flush=True)

`
	namedNode = `const client = new (require('raftlock').Client)({ programName: process.env.OPTION });
client.withLock('named', { timeoutMs: 60_000 }, async () => console.log('[' + ((await client.get('named')).command ?? '') + ']'));
`
	namedJava = `package shop;
import com.github.raftlock.*;
public class Job {
  void main() throws Exception {
    String option = System.getenv("OPTION");
    Client first = option == null ? new Client() : new Client().withProgramName(option);
    try (Client client = first.withTtl(java.time.Duration.ofSeconds(20)); Lock lock = client.lock("named")) {
      IO.println("[" + client.get("named").orElseThrow().holders().getFirst().command() + "]");
    }
  }
}`
)

// longPackage leaves no room for a module's or class's own name in the 64 bytes that the agent keeps.
var longPackage = strings.Repeat("p", 62)

// checkNames runs shell commands, and compares the name that each has printed. The command usual gives the name usualName.
func checkNames(p project, usual, usualName string, names map[string]string) {
	const profile = "unset OTEL_SERVICE_NAME OTEL_RESOURCE_ATTRIBUTES; "
	names[usual] = usualName
	for variables, name := range map[string]string{
		"OTEL_SERVICE_NAME= OTEL_RESOURCE_ATTRIBUTES=my.service.name=a,service.namespace=b,c=service.name=d": usualName,
		"OTEL_SERVICE_NAME=checkout OTEL_RESOURCE_ATTRIBUTES=service.name=other":                             "checkout",
		"OTEL_RESOURCE_ATTRIBUTES='service.name=old, service.name = %41%2C%20a+b=c ,service.name'":           "A, a+b=c",
		"OTEL_SERVICE_NAME= OTEL_RESOURCE_ATTRIBUTES=team=shop,service.name=100%":                            "100%",
		"OTEL_SERVICE_NAME=checkout OPTION=billing":                                                          "billing",
		"OTEL_SERVICE_NAME=checkout OPTION=":                                                                 "",
		`OTEL_SERVICE_NAME=$'a\e\n"'$(printf %0100000d 0)$'\xff'`:                                            `a"` + strings.Repeat("0", 62),
	} {
		names[variables+" "+usual] = name
	}
	for command, name := range names {
		if out := p.run("bash", "-c", profile+command); !strings.Contains(out, "["+name+"]\n") {
			p.t.Errorf("%s printed %q, want the name %q", command, out, name)
		}
	}
	p.expect(`^\[a.*b\]\n$`, "bash", "-c", `OTEL_SERVICE_NAME=$'a\xffb' `+usual)
}

func TestPythonProgramName(t *testing.T) {
	needs.Only(t, "clients")
	python, env := devagent.Python(t, root)
	p := newProject(t, t.TempDir())
	for file, start := range map[string]string{
		"my bin/job.py":     "main()",
		"my bin/gunicorn":   "main()",
		"pkg/__main__.py":   "main()",
		"pkg/worker.py":     "main()",
		"early/__init__.py": "main(); os._exit(0)",
		"shifts.py":         "import sys; del sys.argv[0]; main()",
		"empties.py":        "import sys; sys.argv.clear(); main()",
		"forks.py":          "os.wait() if os.fork() else main()",
		"spawns.py":         "import multiprocessing as m\nif __name__ == '__main__': m.get_context('spawn').Process(target=main).start()",
		"outlives.py":       "import threading as t; t.Thread(target=lambda: (t.main_thread().join(), main())).start()",
	} {
		p.write(file, namedPython+start+"\n")
	}
	p.write(longPackage+"/worker.py", namedPython+"main()\n")
	py := strings.Join(env, " ") + " " + python
	checkNames(p, py+" 'my bin/job.py' secret", "job.py", map[string]string{
		py + " 'my bin/gunicorn' secret":         "gunicorn",
		py + " -m pkg secret":                    "pkg",
		py + " -m pkg.worker secret":             "pkg.worker",
		py + " -m " + longPackage + ".worker":    "worker",
		py + " -m early secret":                  "python", // Python has not found the module yet
		py + " pkg/ secret":                      "pkg",
		py + " shifts.py secret":                 "shifts.py",
		py + " empties.py secret":                "empties.py",
		py + " forks.py secret":                  "forks.py",
		py + " spawns.py secret":                 "spawns.py",
		py + " outlives.py secret":               "outlives.py",
		py + ` -c "$(cat pkg/worker.py)" secret`: "python",
		py + " - secret <pkg/worker.py":          "python",
		py + " -i - secret <pkg/worker.py":       "python",
	})
}

func TestNodeProgramName(t *testing.T) {
	needs.Only(t, "clients")
	p := newNodeProject(t)
	p.write("my bin/job.js", namedNode)
	p.write("titled.js", "process.title = 'titled secret';"+namedNode)
	p.write("shifts.js", "process.argv.shift();"+namedNode)
	p.write("imports.mjs", "import './my bin/job.js';")
	const code = `"$(cat my*/job.js)"`
	checkNames(p, "node 'my bin/job.js' /secret", "job.js", map[string]string{
		"node imports.mjs /secret":         "imports.mjs",
		"node titled.js /secret":           "titled.js",
		"node shifts.js /secret":           "node",
		"node -e " + code + " /secret":     "node",
		"node -p " + code + " /secret":     "node",
		"node --eval=" + code + " /secret": "node",
		"node - /secret <my*/job.js":       "node",
		"node <my*/job.js":                 "node",
	})
}

func TestJavaProgramName(t *testing.T) {
	needs.Only(t, "clients")
	needsMaven(t)
	p := newProject(t, t.TempDir())
	p.write("Job.java", namedJava)
	p.write("long/Job.java", strings.Replace(namedJava, "shop", longPackage, 1))
	must(t, os.CopyFS(filepath.Join(p.dir, "classes"), os.DirFS(filepath.Join(root, "sdk", "java", "target", "classes"))))
	p.run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", "classes", "-d", "classes", "Job.java", "long/Job.java")
	p.run("jar", "--create", "--file", "my lib/my job.jar", "--main-class", "shop.Job", "-C", "classes", ".")
	const java = "java " + noPerfData + " -XX:TieredStopAtLevel=1 "
	checkNames(p, java+"-cp classes shop.Job /secret.jar", "shop.Job", map[string]string{
		java + "-cp classes " + longPackage + ".Job":                                                     "Job",
		java + "-jar my*/*.jar /secret.jar":                                                              "my job.jar",
		java + "-cp my*/*.jar shop.Job /secret.jar":                                                      "shop.Job",
		java + "-p my*/*.jar -m my.job/shop.Job /secret.jar":                                             "shop.Job",
		"mkdir -p src/shop; cp Job.java src/shop; " + java + "-cp classes src/shop/Job.java /secret.jar": "Job.java",
	})
}
