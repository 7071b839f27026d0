package docs

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	tenantsPage       = "docs/tenants.md"
	manageTenantsPage = "docs/tenants-manage.md"
)

// Each procedure gets a cluster of its own, which shows that it needs nothing from the others.
func TestTenantGuides(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	needs.Programs(t, "curl")
	t.Parallel()
	procedures := map[string]func(*tenantSite, *procedure){
		"Rotate a login token":        (*tenantSite).rotateToken,
		"Rotate the certificate":      (*tenantSite).rotateCertificate,
		"Add a tenant":                (*tenantSite).addTenant,
		"Change a tenant":             (*tenantSite).changeTenant,
		"Share locks between tenants": (*tenantSite).shareLocks,
		"Remove a tenant":             (*tenantSite).removeTenant,
		"Restore a backup":            (*tenantSite).restore,
	}
	if headings := strings.Count(read(t, manageTenantsPage), "\n## "); headings != len(procedures) {
		t.Errorf("%s has %d procedures, and the test %d", manageTenantsPage, headings, len(procedures))
	}
	for heading, follow := range procedures {
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			s := newTenantSite(t)
			s.setUp()
			follow(s, newProcedure(t, manageTenantsPage, heading, s.values))
		})
	}
}

func (s *tenantSite) setUp() {
	p := newProcedure(s.t, tenantsPage, "Set up the servers", s.values)
	p.see(s.server.shell)
	s.must(os.WriteFile(s.path("tenants.yaml"), []byte(p.yaml()), 0o600))
	p.run(s.server.shell)
	s.server.add("sidecar.yaml", p.yaml())
	s.server.start()
	s.setUpSidecar(s.shop, "shop")
	newProcedure(s.t, tenantsPage, "Check that it works", s.values).see(s.shop.shell)
}

func (s *tenantSite) setUpSidecar(h *siteHost, tenant string) {
	p := newProcedure(s.t, tenantsPage, "Set up the team's agents", s.values)
	h.sees(strings.ReplaceAll(p.next("sh").text, "shop", tenant), "")
	h.add("sidecar.yaml", p.yaml())
	h.start()
}

func (s *tenantSite) rotateToken(p *procedure) {
	const oldHash = "      - sha256:5d8a93f0...\n"
	release, create := s.shop.holds("report"), p.blocks[0]
	p.see(s.server.shell)
	s.server.replace("tenants.yaml", "    tokens:\n"+oldHash, p.yaml())
	p.run(s.shop.shell)
	p.see(s.server.shell)
	s.server.replace("tenants.yaml", oldHash, "")
	s.server.sees("raftlock members --tenant shop", "NAME TOKEN EXPIRES TOKEN-IN-FILE PINS\nshop/web sha256:e97b16ac - sha256:e97b16ac sha256:c41e07b2")
	s.server.sees("raftlock status", "healthy: yes...")
	release()
	p.run(s.server.shell)
	s.beginsAnew(create, "e97b16ac")
}

// beginsAnew expects that the first step of the next rotation prints another hash than that of the last.
func (s *tenantSite) beginsAnew(create block, last string) {
	out, err := ends(s.server.shell(exchanges(create.text)[0].command))
	if err != nil || strings.Contains(string(out), s.values[last]) {
		s.t.Errorf("%s, in the second rotation: %v\n%s", create, err, out)
	}
}

func (s *tenantSite) rotateCertificate(p *procedure) {
	const oldPin = "sha256:c41e07b2..."
	release, create := s.shop.holds("report"), p.blocks[0]
	p.see(s.server.shell)
	s.shop.replace("sidecar.yaml", "server-pin: ["+oldPin+"]\n", p.yaml())
	s.shop.start()
	s.server.sees("raftlock members --tenant shop", "NAME ... PINS\nshop/web ... sha256:c41e07b2,sha256:7f30d5e8")
	p.run(s.server.shell)
	s.shop.replace("sidecar.yaml", oldPin+", ", "")
	s.shop.start()
	s.shop.sees("raftlock status", "healthy: yes...")
	release()
	p.run(s.server.shell)
	s.beginsAnew(create, "7f30d5e8")
}

func (s *tenantSite) addTenant(p *procedure) {
	p.see(s.server.shell)
	s.server.add("tenants.yaml", p.yaml())
	s.server.sees("raftlock status", "...\ntenants: bank: 0 of 10 sidecars, ...")
}

func (s *tenantSite) changeTenant(p *procedure) {
	release := s.shop.holds("report")
	s.server.sees("echo '    quotas: {sidecars: 7}' | cat /etc/raftlock/tenants.yaml - > tenants.yaml", "")
	p.see(s.server.shell)
	s.server.sees("mv tenants.yaml /etc/raftlock/", "")
	s.server.sees("raftlock status", "healthy: yes...shop: 1 of 7 sidecars...")
	release()
}

func (s *tenantSite) shareLocks(p *procedure) {
	s.addTenant(newProcedure(s.t, manageTenantsPage, "Add a tenant", s.values))
	bank := s.newHost("teller")
	s.setUpSidecar(bank, "bank")

	locks := p.yaml()
	s.server.replace("tenants.yaml", "    locks: [shop/]\n", locks)
	s.server.replace("tenants.yaml", "    locks: [bank/]\n", strings.ReplaceAll(locks, "shop", "bank"))
	s.shop.sees("raftlock status", `healthy: yes..."migrations/*"...`)
	s.shop.holds("/migrations/v7")
	p.see(bank.shell)

	// All other names stay apart.
	s.shop.holds("report")
	bank.holds("report")
	s.server.sees("raftlock ls", "NAME...\nbank/report ...\nmigrations/v7 ...\nshop/report ...")
	s.shop.sees("raftlock get /bank/report", `...denied: tenant shop may not use "bank/report"...`)

	// The reference says where the operator and the team see all this.
	s.server.sees("raftlock status", "...shop: 1 of 500 sidecars, ... requests; refused: ... denied...")
	s.server.sees("cat audit.log", `..."event":"tenant-grant","lock":"shop/report",...,"tenant":"shop","sidecar":"shop/web"}...`)
	s.server.sees("curl -s "+s.address+":17952/metrics", "...\nraftlock_tenant_sidecars_max{tenant=\"bank\"} 10\n...")
	bank.sees("raftlock status", "...quotas: 1 of 10 sidecars, ... of 16.0 MiB memory, at most 1000 requests a second...")
}

func (s *tenantSite) removeTenant(*procedure) {
	entry := regexp.MustCompile(`  shop:\n(    .*\n)*`)
	s.server.edit("tenants.yaml", func(text string) string { return entry.ReplaceAllString(text, "") })
	s.shop.sees("raftlock status", "healthy: no: the cluster refuses this sidecar: the token is refused: ...")
}

func (s *tenantSite) restore(p *procedure) {
	s.server.sees("raftlock snapshot save locks.snap && echo saved", "...saved")
	s.server.Kill()
	s.must(os.RemoveAll(s.path(s.server.name)))

	s.server.start()
	s.server.sees("raftlock status", `healthy: yes...is refused, because it belongs to the cluster ...`)

	// Nobody holds a lock, so --now is safe. The agent exits, and the test starts it as systemd would.
	devagent.Run(s.t, s.server.shell(strings.TrimSpace(p.next("sh").text)+" --yes --now > restore.log 2>&1"))
	s.server.sees(fmt.Sprintf("kill -0 %d || echo exited", s.server.PID()), "...exited")
	s.server.start()
	s.server.sees("raftlock members --tenant shop", "...\nshop/web ...")
	s.shop.sees("raftlock run report -- echo it works", "it works")
}
