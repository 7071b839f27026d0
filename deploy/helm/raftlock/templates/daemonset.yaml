{{- if .Values.nodeAgents.enabled -}}
{{- $suffix := .Values.nodeAgents.suffix | default "" }}
{{- $class := lookup "scheduling.k8s.io/v1" "PriorityClass" "" (print "raftlock-node" $suffix) }}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-namespace" .Release.Namespace $class }}
{{- if ne $owner .Release.Namespace }}
  {{- fail (printf "the node agents of the namespace %s use the nodes' directory /run/raftlock%s: set nodeAgents.suffix, for example to -%s" $owner $suffix .Release.Namespace) }}
{{- end -}}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: raftlock-node{{ $suffix }}
  {{- include "raftlock.labels" (list .) | nindent 2 }}
description: If a node runs out of memory, other pods are stopped first.
value: 1000000000
---
# One agent on every node, for all pods of the node. They mount a directory of the node, which the
# Pod Security levels "baseline" and "restricted" forbid. A pod in any namespace takes locks with
# these lines:
#
#   spec:
#     securityContext:
#       supplementalGroups: [65532] # this group may take locks
#     containers:
#       - env:
#           - {name: RAFTLOCK_SOCKET, value: /run/raftlock/raftlock.sock}
#         volumeMounts:
#           - {name: raftlock, mountPath: /run/raftlock, readOnly: true}
#     volumes:
#       - name: raftlock
#         hostPath: {path: /run/raftlock{{ $suffix }}, type: Directory}
#
# An update stops the agent of a node before it starts the new one. No lock is lost if that
# takes less than 8 seconds, so let the nodes pull the image first.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: raftlock-node
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock-node")) | nindent 2 }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: raftlock-node}}
  template:
    metadata:
      {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock-node" "raftlock.dev/agent" "true")) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      {{- include "raftlock.pod" . | nindent 6 }}
      # With this, the agent sees the processes of other pods, as rules of a policy need.
      hostPID: true
      priorityClassName: raftlock-node{{ $suffix }}
      {{- range $field := list "nodeSelector" "tolerations" }}
      {{- with get $.Values.nodeAgents $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: agent
          {{- include "raftlock.agent" . | nindent 10 }}
            {{- include "raftlock.memberEnv" . | nindent 12 }}
            - name: RAFTLOCK_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: RAFTLOCK_ROLE, value: forwarder}
            - {name: RAFTLOCK_JOIN, value: "raftlock-join,raftlock"}
          ports:
            - {name: rl-metrics, containerPort: 7952}
          readinessProbe:
            httpGet: {path: /readyz, port: 7952}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.nodeAgents.resources }}
          securityContext:
            # The directories of the node belong to root. The agent has none of root's other rights.
            runAsUser: 0
            runAsGroup: 65532 # the group of the socket
            {{- include "raftlock.restricted" . | nindent 12 }}
          volumeMounts:
            - {name: run, mountPath: /run/raftlock}
            - {name: data, mountPath: /var/lib/raftlock}
            - {name: key, mountPath: /run/credentials/raftlock, readOnly: true}
            {{- include "raftlock.items" .Values.extraVolumeMounts | nindent 12 }}
      volumes:
        - name: run
          hostPath: {path: /run/raftlock{{ $suffix }}, type: DirectoryOrCreate}
        - name: data
          hostPath: {path: /var/lib/raftlock-node{{ $suffix }}, type: DirectoryOrCreate}
        - name: key
          {{- include "raftlock.keyVolume" . | nindent 10 }}
        {{- include "raftlock.items" .Values.extraVolumes | nindent 8 }}
{{- end }}
