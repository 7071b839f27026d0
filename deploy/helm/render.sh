#!/usr/bin/env bash
# Writes the files of deploy/ that are made from others, below the directory $1: the plain
# manifests, the Kustomize component, and the chart's copy of the alerts. "make generate" runs it.
set -euo pipefail
out=$(realpath "$1")
cd "$(dirname "$0")"
mkdir -p "$out/kubernetes/sidecar" "$out/helm/raftlock/files"

# render FILE COMMENT TEMPLATE...
render() {
	local file=$1 template text
	text="# $2"$'\n# Generated from deploy/helm/raftlock by "make generate". Do not edit.'
	for template in "${@:3}"; do
		text+=$'\n'$(helm template raftlock raftlock --kube-version 1.29.0 --show-only "templates/$template.yaml" \
			--set existingSecret=raftlock,nodeAgents.enabled=true,kustomizeComponent=true)
	done
	sed -e '/^# Source: /d' -e '/^ *$/d' <<<"$text" >"$out/kubernetes/$file"
}

render voters.yaml 'Five voters. They need the Secret "raftlock": see "Without Helm" in docs/kubernetes.md.' \
	service budget networkpolicy statefulset
render daemonset.yaml 'One agent on every node. Apply it to the namespace of voters.yaml.' daemonset
render sidecar/kustomization.yaml 'Adds the sidecar to workloads labeled raftlock.dev/sidecar=true: see docs/kubernetes.md.' kustomize
{
	echo '# Copied from deploy/observe by "make generate". Do not edit.'
	cat ../observe/alerts.yaml
} >"$out/helm/raftlock/files/alerts.yaml"
