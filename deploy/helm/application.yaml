{{- /* render.sh makes deploy/kubernetes/application.yaml from this, with the chart's sidecar. */ -}}
# For your own pods, use the component in sidecar/ or the label: see docs/kubernetes-sidecar.md.
# Kubernetes refuses to change the pods of a Job that exists: delete the Job before you apply a newer file.
apiVersion: batch/v1
kind: Job
metadata:
  name: reporter
spec:
  # Three pods at a time want to be the one that reports.
  completions: 3
  parallelism: 3
  template:
    metadata:
      labels:
        app.kubernetes.io/name: reporter
        raftlock.dev/agent: "true"
    spec:
      automountServiceAccountToken: false
      {{- include "raftlock.pod" . | nindent 6 }}
      shareProcessNamespace: true
      # The sidecar stops after the application, and does not keep the Job from completing.
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        # Every container is in the socket's group, and so may use locks.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        # The application, here the CLI. Each pod waits for the lock, and gets it when the
        # previous holder exits.
        - name: app
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/raftlock, run, nightly-report, --, /usr/bin/raftlock, get, nightly-report]
          env:
            - {name: RAFTLOCK_SOCKET, value: /run/raftlock/raftlock.sock}
          securityContext:
            runAsUser: 1000
            {{- include "raftlock.restricted" . | nindent 12 }}
          volumeMounts:
            # The directory, not the file: an agent that restarts makes a new one. Do not mount
            # raftlock-key here: a program with the key can act as an agent.
            - {name: raftlock, mountPath: /run/raftlock, readOnly: true}
      # Locks survive one restart of the sidecar. After more crashes in a row, kubelet's back-off
      # outlasts their TTL.
      {{- include "raftlock.sidecar" (dict "chart" . "role" "forwarder" "domain" "") | nindent 6 }}
