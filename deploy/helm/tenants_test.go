package helm

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
)

const withTenants = "--values=testdata/tenants.yaml"

func TestTenants(t *testing.T) {
	all := render(t, api, withTenants, "--set=podMonitor.enabled=true")
	const namespaces = `["123","no","operators","shop"]`

	secret := all["Secret/raftlock-tenants"]
	entry := func(name string) []byte {
		text, err := base64.StdEncoding.DecodeString(secret.Data[name])
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	pair, err := tls.X509KeyPair(entry("tls.crt"), entry("tls.key"))
	if err != nil {
		t.Fatal(err)
	}
	pin := fmt.Sprintf("sha256:%x", sha256.Sum256(pair.Certificate[0]))
	if got := all["ConfigMap/raftlock-tenants"].Data["pin"]; got != pin {
		t.Errorf("the ConfigMap has the pin %s, and the certificate %s", got, pin)
	}
	if hook := secret.Metadata.Annotations["helm.sh/hook"]; hook != "pre-install,pre-upgrade" {
		t.Errorf("the hook is %q, so an upgrade may delete the certificate or never make it", hook)
	}

	registry := tenants.NewRegistry(tenants.Config{Log: slog.New(slog.DiscardHandler)})
	if err := registry.Load(all["ConfigMap/raftlock-tenants"].Data["tenants.yaml"]); err != nil {
		t.Fatal(err)
	}
	has(t, registry.Tenants(), `"123","Prefixes":["migrations/","report"]`, `"operators","Prefixes":[""]`, `"shop","Prefixes":["shop/"]`,
		`{"Sidecars":7,"Memory":2097152,"RequestsPerSecond":2000000}`)

	has(t, all[tenantSidecars].Spec, pin, namespaces, `dyn("tenant")`, `"audience": dyn("raftlock.default")`, `{"123":""}`, "777Mi", "!secret", "!RAFTLOCK_BIND")
	has(t, all[forwarders].Spec, `"values":["default"]`)
	has(t, all[voters].Spec, `"RAFTLOCK_TENANTS_AUDIENCE","value":"raftlock.default"`, `"automountServiceAccountToken":true`)
	has(t, all["NetworkPolicy/raftlock"].Spec, namespaces+`}]}}],"ports":[{"port":7953,"protocol":"TCP"}]`)
	has(t, all["Service/raftlock"].Spec, "7953")
	has(t, all["Service/raftlock-join"].Spec, "7953")
	has(t, all["PodMonitor/raftlock"].Spec, `["default",`+namespaces[1:])
}

func TestOwnCertificate(t *testing.T) {
	pins := "sha256:" + strings.Repeat("a", 64) + ",sha256:" + strings.Repeat("b", 64)
	all := render(t, api, withTenants, "--set=existingSecret=key,tenantsCertificate.existingSecret=mine,tenantsCertificate.pins={"+pins+"}")
	for name, o := range all {
		if o.Kind == "Secret" {
			t.Errorf("the chart makes %s", name)
		}
	}
	has(t, all[tenantSidecars].Spec, `dyn("`+pins+`")`)
	has(t, all[voters].Spec, `"name":"mine"`)
}

func TestWrongTenantsAreRefused(t *testing.T) {
	for values, named := range map[string]string{
		`tenants.default={}`:                                        "neither the release's",
		`tenants.shop={},sidecar.namespaces=["shop"]`:               "sidecar.namespaces",
		`tenants.shop={},tenants.bank.locks=["shop/b/"]`:            `"shop/" and "shop/b/"`,
		`tenants.shop.locks=["shop/","shop"]`:                       "end it with a slash",
		`tenants.shop.locks=["store"]`:                              "end it with a slash",
		`tenants.shop.locks=["both/","shop/"]`:                      `list "shop/" first`,
		`tenants.shop={"locks":"all","confirm-first-prefix":"a/"}`:  `but the first prefix is ""`,
		`tenants.shop={},existingSecret="key"`:                      "tenantsCertificate.existingSecret",
		`tenants.shop={},tenantsCertificate.existingSecret="other"`: "tenantsCertificate.pins",
		`tenants.shop.locks=["shop/*"]`:                             "shop/*",
		`tenants.Shop={}`:                                           "Shop",
		`tenants.shop.lokcs=["a/"]`:                                 "lokcs",
	} {
		if out, err := run(t, "helm", "template", "raftlock", "--kube-version=1.34.0", "--set-json", values); err == nil || !bytes.Contains(out, []byte(named)) {
			t.Errorf("%s: %v: %.300s", values, err, out)
		}
	}
}

func TestVotersGetTheFormerClusters(t *testing.T) {
	ids := strings.Repeat("a", 32) + "," + strings.Repeat("b", 32) + "-1-0123abcd"
	voters := fmt.Sprint(render(t, api, withTenants, "--set=tenantsFormerClusters={"+ids+"}")["StatefulSet/raftlock"])
	if !strings.Contains(voters, "RAFTLOCK_TENANTS_FORMER_CLUSTERS") || !strings.Contains(voters, ids) {
		t.Errorf("the voters lack the former clusters: %s", voters)
	}
}
