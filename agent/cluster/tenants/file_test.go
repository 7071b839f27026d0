package tenants

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	f, err := parse("f", `
tenants:
  shop:
    kubernetes-namespace: shop-prod
    locks: [shop/, migrations/]
    quotas: {sidecars: 3, memory: 2GiB, requests-per-second: 1e+06}
  bank:
    tokens: [`+Hash("b")+`]
  db: {locks: migrations/, tokens: , quotas: {memory: 64Ki}}
  ops: {locks: all}
  parked:
`)
	if err != nil {
		t.Fatal(err)
	}
	want := []*Tenant{
		{"bank", []string{"bank/"}, DefaultQuotas},
		{"db", []string{"migrations/"}, Quotas{DefaultQuotas.Sidecars, 64 << 10, DefaultQuotas.RequestsPerSecond}},
		{"ops", []string{""}, DefaultQuotas},
		{"parked", []string{"parked/"}, DefaultQuotas},
		{"shop", []string{"shop/", "migrations/"}, Quotas{3, 2 << 30, 1000000}},
	}
	if !reflect.DeepEqual(f.tenants, want) {
		t.Errorf("got %+v, want %+v", f.tenants, want)
	}
	if owners := map[string]*Tenant{Hash("b"): want[0], namespaceKey("shop-prod"): want[4]}; !reflect.DeepEqual(f.owners, owners) {
		t.Errorf("got the owners %v, want %v", f.owners, owners)
	}
}

// Templates put numbers in quotes.
func TestQuotedQuotas(t *testing.T) {
	for text, want := range map[string]int{`"50"`: 50, `'50'`: 50, `" 50 "`: 50, `"1e+06"`: 1e6, `"20_000"`: 20000, `50.0`: 50} {
		f, err := parse("f", "tenants: {a: {quotas: {sidecars: "+text+", requests-per-second: "+text+"}}}")
		if err != nil || f.tenants[0].Quotas != (Quotas{want, DefaultQuotas.Memory, want}) {
			t.Errorf("%s: got %+v, %v", text, f, err)
		}
	}
	for text, want := range map[string]string{`"010"`: "may be octal", `"1.000"`: "has separators", `"0"`: "from 1 to", `""`: "not a whole number", `[1]`: "expected one value", `010`: "may be octal", `1.000`: "has separators"} {
		if _, err := parse("f", "tenants: {a: {quotas: {sidecars: "+text+"}}}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	in := func(entries string) string { return "tenants:\n  " + entries }
	for text, want := range map[string]string{
		"# nothing":               "f is empty",
		"tenants: [":              "f:1: this is not valid YAML",
		"tenants:\n---\ntenants:": "f:2: a second document",
		"tenant: {}":              `f:1: unknown key "tenant": the keys here are tenants`,
		"---\n":                   "f is empty",
		in("a: {quotas: }"):       "f:2: quotas: the value is missing",
		in("a: {locks: }"):        "f:2: locks: the value is missing",
		in("a: {locks: *secret}"): "f:2: this is not valid YAML",
		in("a: {token=secret}"):   `unknown key "token=..."`,
		in("a: {kubernetes-namespace: rlt_secretsecret}"): `"rlt_..."`,
		"tenants: [shop]":                "f:1: tenants: expected lines of the form key: value",
		in("a/b:"):                       "f:2: a/b: a tenant's name must",
		in("a:\n  a:"):                   "f:3: a: given twice, first in line 2",
		in("a: {lock: x}"):               `unknown key "lock": the keys here are confirm-first-prefix, kubernetes-namespace, locks, quotas, tokens`,
		in("a: {tokens: [secret]}"):      "f:2: tokens: expected a hash",
		in("a: {locks: []}"):             "locks: the list is empty",
		in("a: {locks: ['']}"):           "write locks: all",
		in("a: {locks: [all]}"):          "write locks: all",
		in("a: {locks: [a/*]}"):          "not patterns",
		in(`a: {locks: ["a\n"]}`):        "must not contain control characters",
		in("a: {locks: [[a/]]}"):         "expected one value",
		in("a:\n  b: {locks: a/b/}"):     `f:3: b: the prefix "a/b/" of b overlaps "a/" of a`,
		in("ab:\n  b: {locks: a}"):       `the prefix "a" of b overlaps "ab/" of ab`,
		in("a: {quotas: {memory: 16m}}"): `"16m" means thousandths of a byte`,
		in("a: {quotas: {memory: 16}}"):  `memory: "16" is not a size`,
		in("a: {quotas: {sidecars: 0}}"): "sidecars: the quota 0",

		in("a: {kubernetes-namespace: [x]}"):                                           "give the name of one namespace",
		in("a: {kubernetes-namespace: x}\n  b: {kubernetes-namespace: x}"):             "the namespace x belongs to the tenant a already",
		in("a: {tokens: ['" + Hash("t") + "']}\n  b: {tokens: ['" + Hash("t") + "']}"): "belongs to the tenant a already",
	} {
		if _, err := parse("f", text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// A server without a history, as after the loss of all servers, refuses these too.
func TestMistakesInPrefixes(t *testing.T) {
	for entry, want := range map[string]string{
		"locks: [shop]":                           `f:1: locks: the prefix "shop" also covers names such as "shop2/report": end it with a slash`,
		"locks: [shop/, shop]":                    "end it with a slash",
		"locks: shop, confirm-first-prefix: shop": "end it with a slash",
		"locks: [store]":                          `the prefix "store" also covers names such as "store2/report": end it with a slash, or if you mean that, add confirm-first-prefix: "store"`,
		"locks: [shop/v2]":                        "end it with a slash",
		"locks: All":                              "end it with a slash",
		"locks: [both/, shop/]":                   `list "shop/" first, or if no running sidecar uses another first prefix, add confirm-first-prefix: "both/"`,
		"locks: [both/, store/]":                  `list "shop/" first`,
		"locks: [both/, store/], confirm-first-prefix: store/": `confirm-first-prefix is "store/", but the first prefix is "both/"`,

		"locks: [store/]":                                      "<nil>",
		"locks: [store/, store/]":                              "<nil>",
		"locks: ['shop:']":                                     "<nil>",
		"locks: [shop/, both/, report]":                        "<nil>",
		"locks: [report], confirm-first-prefix: report":        "<nil>",
		"locks: [store/, both/], confirm-first-prefix: store/": "<nil>",
	} {
		if _, err := parse("f", "tenants: {shop: {"+entry+"}}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", entry, err, want)
		}
	}
}

func TestOddPrefixesLoadWithAWarning(t *testing.T) {
	for locks, want := range map[string]string{
		"[shop/, report, 'a:', büro/]": "",
		"all\n---":                     "",
		"shop/, migrations/":           `f:3: "shop/, migrations/" in the locks of shop is one prefix`,
		"[shop/ migrations/]":          "is one prefix",
		"\n    - a/\n      - b/":       "is one prefix",
		"[/shop/]":                     "literally",
		"['shop/ ']":                   "literally",
		"shop/\u200b":                  `"shop/\u200b"`,
		"“shop/”":                      "literally",
		"${TEAM}/":                     "literally",
		"[shop/, All]":                 "literally",
	} {
		r := NewRegistry(Config{Path: "f", Wall: time.Now, Log: quiet})
		err := r.Load("tenants:\n  shop:\n    locks: " + locks)
		if got := firstProblem(r); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %v and %q, want %q", locks, err, got, want)
		}
	}
}

func TestRemarksHaveNoSecret(t *testing.T) {
	f, err := parse("f", "tenants: {a: {locks: 'a/ rlt_secretsecret/'}}")
	if err != nil || len(f.remarks) != 1 || strings.Contains(f.remarks[0], "secret") {
		t.Errorf("got %+v, %v", f, err)
	}
}

func TestAliasesRepeatNoRemark(t *testing.T) {
	f, err := parse("f", "tenants: {a: {locks: [a/, &odd /c/]}, b: {locks: [b/, *odd]}}")
	if err != nil || len(f.remarks) != 1 {
		t.Errorf("got %+v, %v", f, err)
	}
}
