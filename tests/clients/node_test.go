package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var nodeSDK = filepath.Join(root, "sdk", "node")

func needsNode(t *testing.T) { devagent.NeedsDriver(t, root, "node") }

// newNodeProject returns an application that has installed the client's archive, as the README says.
func newNodeProject(t *testing.T) project {
	t.Helper()
	needsNode(t)
	p := newProject(t, t.TempDir())
	p.write("package.json", "{}")
	p.run("npm", "install", "--offline", "--no-audit", filepath.Join(root, readSection(t, guide("node"), "Install").find(`npm install \.\./raftlock/(\S+)`)))
	return p
}

func TestNode(t *testing.T) {
	needsNode(t)
	t.Parallel()
	sources, _ := filepath.Glob(filepath.Join(nodeSDK, "test", "*.test.ts"))
	files := []string{"test/example.test.mjs"}
	for _, source := range sources {
		files = append(files, "build/"+strings.TrimSuffix(filepath.Base(source), ".ts")+".js")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			newProject(t, nodeSDK).expect(`pass [1-9]`, "node", "--test", file)
		})
	}
}

// The examples are also valid TypeScript, and the scheduled job runs only once.
func TestNodeExamples(t *testing.T) {
	p := newNodeProject(t)
	p.write("cron.mts", nodeJob(t))
	compile := []string{"node", filepath.Join(nodeSDK, "node_modules", "typescript", "lib", "tsc.js"), "--strict", "--target", "es2026", "--module", "nodenext",
		"--typeRoots", filepath.Join(nodeSDK, "node_modules", "@types"), "--types", "node", "--skipLibCheck", "cron.mts"}
	for _, heading := range []string{"Take a lock", "Handle a lost lock", "Elect a leader", "Shut down"} {
		p.write(heading+".mts", readSection(t, guide("node"), heading).code("js"))
		compile = append(compile, heading+".mts")
	}
	p.run(compile...)
	p.expect(job, "node", "cron.mjs")
	p.expect(`^$`, "node", "cron.mjs")
}

func TestNodePackage(t *testing.T) {
	needs.Only(t, "clients")
	p := newNodeProject(t)
	p.write("both.cjs", `const required = require('raftlock');
		import('raftlock').then((imported) => console.log(['Client', 'RaftLockError'].every((x) => imported[x] && imported[x] === required[x])));`)
	p.expect(`^true\n$`, "node", "both.cjs")

	p.write("forgets.mjs", `import { Client } from 'raftlock'; await new Client({ ttlMs: 3_600_000 }).lock('forgotten');`)
	p.run("node", "forgets.mjs")
	p.expectFree("forgotten")

	// A Mac has no /proc and no /run.
	p.write("mac.mjs", `import fs from 'node:fs';
		import { Client } from 'raftlock';
		Object.defineProperty(process, 'platform', { value: 'darwin' });
		const open = fs.openSync;
		fs.openSync = (path, ...rest) => open(String(path).replace(/^\/proc/, '/no-proc'), ...rest);
		const client = new Client();
		console.log(await client.withLock('mac', { timeoutMs: 60_000 }, async (lock) => lock.token === (await client.get('mac')).token));`)
	p.expect(`^true\n$`, "env", "-u", "RAFTLOCK_SOCKET", "-u", "XDG_STATE_HOME", "HOME="+p.agent.Home, "node", "mac.mjs")
}

// This downloads the tools that applications use.
func TestNodeWithOtherTools(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	needsNode(t)
	p := newProject(t, t.TempDir())
	const use = `startAgent().then(async (agent) => {
		const name = await new Client({ socket: agent.socket }).withLock('tools', (lock) => lock.name);
		await agent.close();
		console.log(name.toUpperCase());
	})`

	// A fresh clone has neither the compiler nor its output.
	clone := filepath.Join(t.TempDir(), "node")
	for _, file := range strings.Fields(p.run("sh", "-c", `cd "$0" && ls *.json src/*`, nodeSDK)) {
		text, err := os.ReadFile(filepath.Join(nodeSDK, file))
		must(t, err)
		project{t: t, dir: clone}.write(file, string(text))
	}
	p.write("package.json", "{}")
	p.run("npm", "install", "--no-audit", readSection(t, "docs/clients.md", "Node.js").find(`npm install (\S+) \.\./raftlock/sdk/node`), clone,
		"jest@30.5.2", "@types/node@26.6.13", "esbuild@0.28.2",
		"typescript@5.9.3") // later ones read "exports" with every --module, and would not try "typesVersions"

	p.write("app.test.js", `const { Client } = require('raftlock'), { startAgent } = require('raftlock/testing');
		test('with fake timers', () => { jest.useFakeTimers(); return `+use+`; }, 60_000);`)
	p.expect(`1 passed`, "node_modules/.bin/jest")

	p.write("app.ts", `import { Client } from 'raftlock'; import { startAgent } from 'raftlock/testing'; void `+use)
	for _, module := range []string{"commonjs", "node16", "nodenext", "esnext --moduleResolution bundler"} {
		p.run(strings.Fields("node_modules/.bin/tsc --strict --skipLibCheck --target es2020 --lib es2020 --types node app.ts --module " + module)...)
		if regexp.MustCompile(`^(commonjs|node)`).MatchString(module) {
			p.expect(`^TOOLS\n$`, "node", "app.js")
		}
	}

	p.write("report.mjs", readSection(t, guide("node"), "Take a lock").code("js"))
	p.run("node_modules/.bin/esbuild", "report.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=bundle.mjs")
	p.expect(report, "node", "bundle.mjs")
}
