# An example to run: three pods take turns with one lock. Apply it to the namespace of voters.yaml.
# Generated from deploy/helm/raftlock by "make generate". Do not edit.
---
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
      # Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
      enableServiceLinks: false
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
          image: raftlock:latest
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/raftlock, run, nightly-report, --, /usr/bin/raftlock, get, nightly-report]
          env:
            - {name: RAFTLOCK_SOCKET, value: /run/raftlock/raftlock.sock}
          securityContext:
            runAsUser: 1000
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            # The directory, not the file: an agent that restarts makes a new one. Do not mount
            # raftlock-key here: a program with the key can act as an agent.
            - {name: raftlock, mountPath: /run/raftlock, readOnly: true}
      # Locks survive one restart of the sidecar. After more crashes in a row, kubelet's back-off
      # outlasts their TTL.
      initContainers:
        - name: raftlock
          # A native sidecar: it starts before the application, and stops after it.
          restartPolicy: Always
          image: raftlock:latest
          imagePullPolicy: IfNotPresent
          # Liveness does not depend on a leader: a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: 7952}
            initialDelaySeconds: 30
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          env:
            - {name: RAFTLOCK_METRICS_ADDR, value: ":7952"}
            - name: RAFTLOCK_BIND
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # The agent looks here for the file raftlock.key.
            - {name: CREDENTIALS_DIRECTORY, value: /run/credentials/raftlock}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: RAFTLOCK_NAME, value: $(POD_NAME).$(POD_NAMESPACE)}
            - {name: RAFTLOCK_ROLE, value: forwarder}
            - {name: RAFTLOCK_JOIN, value: "raftlock-join,raftlock"}
          ports:
            - {name: rl-metrics, containerPort: 7952}
          # The application starts when the socket answers, with or without a leader. A mesh would
          # send an HTTP probe through its proxy, which may start only after this probe has succeeded.
          startupProbe:
            exec: {command: [/usr/bin/raftlock, status, --want, alive]}
            periodSeconds: 1
            timeoutSeconds: 6
            failureThreshold: 60
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: raftlock, mountPath: /run/raftlock}
            - {name: raftlock-data, mountPath: /var/lib/raftlock}
            - {name: raftlock-key, mountPath: /run/credentials/raftlock, readOnly: true}
      volumes:
        - name: raftlock
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: raftlock-data
          emptyDir: {}
        - name: raftlock-key
          secret:
            secretName: "raftlock"
            items: [{key: raftlock.key, path: raftlock.key}]
            defaultMode: 288 # 0440
