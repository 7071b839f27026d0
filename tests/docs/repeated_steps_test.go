package docs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// blockContaining returns the first block of a page that contains a text.
func blockContaining(t *testing.T, page, text string) string {
	t.Helper()
	for _, b := range blocks(page, read(t, page)) {
		if strings.Contains(b.text, text) {
			return b.text
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// fakeKubernetes keeps the cluster's key in the file "secret". A kubectl command fails if it contains $FAIL.
const fakeKubernetes = `
helm() { echo "$@" >>helm.log; }
kubectl() {
	case "$*" in
	*"${FAIL:-nothing}"*) return 1 ;;
	*'get secret'*) base64 secret ;;
	*'key new') raftlock-sidecar key new ;;
	*'/dev/stdin --dry-run'*) cat ;;
	*--dry-run*) cat raftlock.key ;;
	*'billing apply'*) cat >copy ;;
	*'delete secret'*) touch deleted ;;
	*replace*) cat >secret ;;
	*'secret tls'*) mkdir tls-secret ;;
	*'snapshot save'*) echo "${BACKUP:-backup}" ;;
	esac
}
`

// A step that is repeated, or in which one command fails, must destroy nothing. As in a terminal, the shell
// goes on after an error.
func TestRepeatedStepsLoseNothing(t *testing.T) {
	needs.Programs(t, "openssl")
	const operate = "kubernetes-operate.md"
	// Each script calls the page's block as "step", and its last command is the check.
	for name, c := range map[string]struct{ page, block, script string }{
		"the key of a new cluster": {"install.md", "key new", `step; cp cluster.key first; step; test -s first && cmp first cluster.key`},
		"the cluster key":          {"security.md", "key new", `step; cp cluster.key first; step; test -s first && cmp first cluster.key`},
		"other private Go modules": {"install-other.md", "GOPRIVATE", `go env -w GOPRIVATE=example.com; step; step; go env GOPRIVATE | grep example.com`},
		"the voters' certificate":  {"install-other.md", "openssl req", `step; cp tls.key first; step; cmp first tls.key`},
		"the certificate's pin":    {"install-other.md", "openssl req", `step | grep sha256: && rm tls.* && ! step | grep sha256:`},
		"adding a key":             {operate, "key new", `echo old >secret; FAIL=get step; step; step; grep -x old secret && grep rlk1: secret`},
		"removing the old key":     {operate, "tail -n 1", `printf 'old\nnew\n' >raftlock.key; FAIL=replace step; step; step; test "$(cat secret)" = new`},
		"the previous backup":      {operate, "snapshot save", `step; FAIL=save step; grep backup locks-*.snap`},
		"the last good backup":     {operate, "snapshot save", `step; date() { echo later; }; BACKUP=empty step; grep backup locks-*.snap`},
		"a backup is private":      {operate, "snapshot save", `umask 022; step; test "$(stat -c %a locks-*.snap)" = 600`},
		"a key that pods still use": {"kubernetes-tenants.md", "delete secret",
			`FAIL=status step; test ! -e deleted && test ! -e helm.log && step && test -e deleted && test -e helm.log`},
		"the copy of the key": {"kubernetes-sidecar.md", "base64 -d",
			`echo old >secret; FAIL=get step; test ! -e copy && step && echo new >secret && step && cmp secret copy`},
		"a newer component": {"kubernetes-sidecar.md", "cp -r",
			`mkdir -p myapp deploy/kubernetes/tenant; step; touch deploy/kubernetes/tenant/new; step; test -e myapp/raftlock/new`},
		"a voter that still votes": {operate, "admin drain", `FAIL=drain step; test ! -e helm.log && step && test -e helm.log`},
	} {
		t.Run(name, func(t *testing.T) {
			const isolate = "export PATH=$0:$PATH GOENV=$PWD/goenv GOPRIVATE= GIT_CONFIG_GLOBAL=$PWD/gitconfig"
			step := "step() {\n" + blockContaining(t, "docs/"+c.page, c.block) + "\n}\n"
			cmd := exec.Command("bash", "-c", isolate+fakeKubernetes+step+c.script, bin)
			cmd.Dir = t.TempDir()
			if out, err := ends(cmd); err != nil {
				t.Errorf("%s: %v\n%s", c.script, err, out)
			}
		})
	}
}
