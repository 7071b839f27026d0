apiVersion: v2
name: raftlock
description: Distributed locks from a sidecar, on a Unix socket
type: application
version: 0.18.0
appVersion: 0.18.0
# Native sidecar containers are on by default since 1.29.
kubeVersion: ">=1.29.0-0"
