package schematest

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// container is one of a pod template's, by name.
func container(t *testing.T, o object, list, name string) map[string]any {
	t.Helper()
	all, _ := at(o.content, "spec", "template", "spec", list).([]any)
	for _, c := range all {
		if at(c, "name") == name {
			return c.(map[string]any)
		}
	}
	t.Fatalf("%s has no container %s among its %s", o, name, list)
	return nil
}

func find(t *testing.T, kind, name string) object {
	t.Helper()
	for _, o := range objects(t) {
		if o.content["kind"] == kind && at(o.content, "metadata", "name") == name {
			return o
		}
	}
	t.Fatalf("no %s %s", kind, name)
	return object{}
}

// mount is where a container has a volume.
func mount(c map[string]any, volume string) any {
	mounts, _ := c["volumeMounts"].([]any)
	for _, m := range mounts {
		if at(m, "name") == volume {
			return m
		}
	}
	return nil
}

// What no schema knows of the pattern: the agent is a native sidecar that never
// votes, there before the application and after it, and the application cannot
// replace the socket.
func TestSidecarPattern(t *testing.T) {
	o := find(t, "Job", "reporter")
	agent, app := container(t, o, "initContainers", "raftlock"), container(t, o, "containers", "app")
	if agent["restartPolicy"] != "Always" {
		t.Error("an init container that is no sidecar ends before the application begins")
	}
	if agent["startupProbe"] == nil {
		t.Error("the application starts before the socket is there")
	}
	if !strings.Contains(fmt.Sprint(agent["env"]), "forwarder") {
		t.Error("a pod comes and goes: its agent must not vote")
	}
	if at(mount(agent, "raftlock"), "readOnly") == true || at(mount(app, "raftlock"), "readOnly") != true {
		t.Error("the agent writes to the socket's folder, and the application does not")
	}
	if at(mount(agent, "raftlock"), "mountPath") != "/run/raftlock" {
		t.Error("the image's socket is in /run/raftlock")
	}
}

// The agent of a node never votes. Pods find its socket in the node's directory that the comment
// of the manifest names, and are let in by the group that it names.
func TestAgentOfANode(t *testing.T) {
	o := find(t, "DaemonSet", "raftlock-node")
	agent := container(t, o, "containers", "agent")
	if !strings.Contains(fmt.Sprint(agent["env"]), "forwarder") {
		t.Error("a node comes and goes: its agent must not vote")
	}
	if at(mount(agent, "run"), "mountPath") != "/run/raftlock" {
		t.Error("the image's socket is in /run/raftlock")
	}
	volumes, _ := at(o.content, "spec", "template", "spec", "volumes").([]any)
	text, err := os.ReadFile("../kubernetes/" + o.file)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range volumes {
		if at(v, "name") == "run" && !strings.Contains(string(text), fmt.Sprintf("#         hostPath: {path: %v, ", at(v, "hostPath", "path"))) {
			t.Errorf("pods are told to mount another folder than %v", at(v, "hostPath"))
		}
	}
	if group := at(agent, "securityContext", "runAsGroup"); !strings.Contains(string(text), fmt.Sprintf("supplementalGroups: [%v]", group)) {
		t.Errorf("pods are told to be in another group than %v", group)
	}
}

// As many voters as they expect, and never more than one away by somebody's will.
func TestVoters(t *testing.T) {
	o := find(t, "StatefulSet", "raftlock")
	replicas := at(o.content, "spec", "replicas")
	env := fmt.Sprint(container(t, o, "containers", "agent")["env"])
	if replicas != 5 || !strings.Contains(env, "name:RAFTLOCK_EXPECT value:5") {
		t.Errorf("%v replicas, and %s", replicas, env)
	}
	if least := at(find(t, "PodDisruptionBudget", "raftlock").content, "spec", "minAvailable"); least != 4 {
		t.Errorf("%v must be available", least)
	}
	if at(find(t, "Service", "raftlock").content, "spec", "publishNotReadyAddresses") != true {
		t.Error("voters find each other before they are ready, or never")
	}
}
