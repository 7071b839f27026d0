{{- /* A drained agent is not ready. Any other may still vote, and the cluster would miss it. */}}
{{- range $i := untilStep (int .Values.voters) 5 1 }}
  {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace (printf "raftlock-%d" $i)) }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- fail (printf "voters=%v would delete raftlock-%d, which may still vote: drain it first, as \"Change the number of voters\" in docs/kubernetes-operate.md says" $.Values.voters $i) }}
    {{- end }}
  {{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
spec:
  serviceName: raftlock
  replicas: {{ .Values.voters }}
  # A first start waits for all voters. An update replaces ready pods one after another.
  # From Kubernetes 1.37, it first replaces all outdated pods that are not ready, at once.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: raftlock}}
  template:
    metadata:
      {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock" "raftlock.dev/agent" "true") .Values.podLabels) | nindent 6 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      # With tenants, a voter fetches the public keys that sign their tokens.
      automountServiceAccountToken: {{ not (empty .Values.tenants) }}
      {{- include "raftlock.pod" . | nindent 6 }}
      {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      terminationGracePeriodSeconds: 30
      # Voters prefer nodes of their own. A soft spread constraint would ignore nodes without a zone.
      affinity:
        {{- include "raftlock.affinity" . | fromYaml | merge (deepCopy (default dict .Values.affinity)) | toYaml | nindent 8 }}
      topologySpreadConstraints:
        {{- /* Kubernetes allows only one strict constraint for a key. A sole voter is a majority on any node. */}}
        {{- if and (.Values.nodes).noMajority (gt (int .Values.voters) 1) }}
        {{- if and .Values.zones.required (eq .Values.zones.topologyKey "kubernetes.io/hostname") }}
          {{- fail "nodes.noMajority conflicts with zones.required, because zones.topologyKey is kubernetes.io/hostname: set zones.required=false" }}
        {{- end }}
        # The skew is counted from the emptiest node, or from 0 if there are fewer nodes than minDomains.
        # Here both are 0, so maxSkew limits the voters on a node, whichever nodes are cordoned.
        - maxSkew: {{ div .Values.voters 2 }}
          minDomains: {{ .Values.voters }}
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
        {{- else if (.Values.nodes).required }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # nodes that take no voters do not count
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
        {{- end }}
        - maxSkew: 1
          topologyKey: {{ .Values.zones.topologyKey }}
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.zones.required }}
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.omitIDs }}
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          {{- include "raftlock.agent" . | nindent 10 }}
            {{- include "raftlock.memberEnv" . | nindent 12 }}
            - name: RAFTLOCK_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # With this, status and an alert name a node that has the majority.
            - name: RAFTLOCK_MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            # Kubernetes 1.35 and later copy this label from the node. Before, it is empty.
            - name: RAFTLOCK_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.topologyKey }}']"}}
            - {name: RAFTLOCK_EXPECT, value: "{{ .Values.voters }}"}
            # With names, a first start that is cut in two cannot make two clusters.
            - {name: RAFTLOCK_INITIAL, value: "{{ include "raftlock.voters" . }}"}
            {{- if .Values.trial }}
            - {name: RAFTLOCK_JOIN_ONLY, value: "false"}
            {{- end }}
            {{- /* A sole voter waits for silent addresses, and without hairpin NAT its own Service is one. */}}
            {{- $service := ternary "raftlock" "raftlock-join" (eq (int .Values.voters) 1) }}
            - {name: RAFTLOCK_JOIN, value: "{{ $service }},{{ include "raftlock.voters" . | replace "," ".raftlock," }}.raftlock"}
            - {name: RAFTLOCK_ADMIN_SOCKET, value: /run/raftlock/admin.sock}
            {{- if .Values.tenants }}
            - {name: RAFTLOCK_TENANTS_FILE, value: /run/tenants/tenants.yaml}
            - {name: RAFTLOCK_TENANTS_CERT, value: /run/tenants/tls.crt}
            - {name: RAFTLOCK_TENANTS_KEY, value: /run/tenants/tls.key}
            - {name: RAFTLOCK_TENANTS_AUDIENCE, value: raftlock.{{ .Release.Namespace }}}
            {{- with .Values.tenantsFormerClusters }}
            - {name: RAFTLOCK_TENANTS_FORMER_CLUSTERS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- end }}
          ports:
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: peer, containerPort: 7950, protocol: TCP}
            - {name: rl-metrics, containerPort: 7952, protocol: TCP}
            {{- if .Values.tenants }}
            - {name: tenants, containerPort: 7953, protocol: TCP}
            {{- end }}
          # After a start, this succeeds only when the next voter may be stopped. The disruption
          # budget and updates rely on that.
          readinessProbe:
            httpGet: {path: /readyz, port: 7952}
            periodSeconds: 1
            timeoutSeconds: 2
          resources: {{ toJson .Values.resources }}
          securityContext:
            {{- include "raftlock.restricted" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftlock}
            - {name: run, mountPath: /run/raftlock}
            - {name: key, mountPath: /run/credentials/raftlock, readOnly: true}
            {{- if .Values.tenants }}
            - {name: tenants, mountPath: /run/tenants, readOnly: true}
            {{- end }}
            {{- include "raftlock.items" .Values.extraVolumeMounts | nindent 12 }}
      volumes:
        - name: key
          {{- include "raftlock.keyVolume" . | nindent 10 }}
        {{- include "raftlock.items" .Values.extraVolumes | nindent 8 }}
        {{- if .Values.tenants }}
        - name: tenants
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: {name: raftlock-tenants, items: [{key: tenants.yaml, path: tenants.yaml}]}
              - secret:
                  name: {{ include "raftlock.tenantsSecret" . | quote }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        {{- end }}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        # Every write is synced, so take a class with fast disks.
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}

{{- define "raftlock.affinity" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
{{- end }}
