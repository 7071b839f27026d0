package helm

// Where the voters run. The tests named TestNodes... in tests/kubernetes give these rules to a scheduler.

import (
	"testing"

	"go.yaml.in/yaml/v3"
)

// nodeRules returns a StatefulSet's constraints on the spread over nodes.
func nodeRules(set object) (rules []any) {
	pod := set.Spec["template"].(map[string]any)["spec"].(map[string]any)
	for _, rule := range pod["topologySpreadConstraints"].([]any) {
		if rule.(map[string]any)["topologyKey"] == "kubernetes.io/hostname" {
			rules = append(rules, rule)
		}
	}
	return rules
}

func TestNoMajority(t *testing.T) {
	for values, want := range map[string][]string{
		"voters=5":            {`"maxSkew":2,"minDomains":5`, "DoNotSchedule"},
		"voters=3":            {`"maxSkew":1,"minDomains":3`, "DoNotSchedule"},
		"voters=1":            {"!maxSkew"},
		"nodes.required=true": {`"maxSkew":2,"minDomains":5`, `!"maxSkew":1`},
	} {
		t.Run(values, func(t *testing.T) {
			has(t, nodeRules(render(t, "--set=nodes.noMajority=true,"+values)[voters]), want...)
		})
	}
}

func TestPatchHasTheRuleOfTheChart(t *testing.T) {
	var patch object
	if err := yaml.Unmarshal(read(t, "../kubernetes/patches/no-majority.yaml"), &patch); err != nil {
		t.Fatal(err)
	}
	has(t, nodeRules(patch), text(t, nodeRules(render(t, "--set=nodes.noMajority=true")[voters])))
}

func TestVotersKnowTheirNode(t *testing.T) {
	has(t, render(t)[voters].Spec, `{"name":"RAFTLOCK_MACHINE","valueFrom":{"fieldRef":{"fieldPath":"spec.nodeName"}}}`, "!DoNotSchedule")
}

// A section of a values file whose lines are all commented out is null, and Helm then drops its defaults.
func TestEmptySections(t *testing.T) {
	all := render(t, "--set=nodes=null,tenantsCertificate=null", `--set-json=tenants={"shop":{}}`)
	has(t, all[voters].Spec, `"path":"tls.key"}],"name":"raftlock-tenants"`, "!DoNotSchedule")
}
