package clients

import (
	"os"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestExpressAndNest tries the Node.js guide's advice for these frameworks, and the mistakes that it names.
func TestExpressAndNest(t *testing.T) {
	needs.Only(t, "clients")
	p := newNodeProject(t)
	must(t, os.CopyFS(p.dir, os.DirFS("testdata/web")))
	p.write("interceptor.mjs", "import { defer, lastValueFrom } from 'rxjs';\nexport const interceptor = (client, next) => "+
		readSection(t, guide("node"), "Take a lock").find("let it return `(.*?)`"))
	p.run("npm", "install", "--no-audit", "--ignore-scripts", "express@5.3.0", "rxjs@7.8.2", "reflect-metadata@0.2.2",
		"@nestjs/core@12.9.0", "@nestjs/common@12.9.0", "@nestjs/platform-express@12.9.0")
	p.expect(`all trials passed\n$`, "node", "app.mjs")
}
