# An example to run: three pods take turns with one lock. Apply it to the namespace of voters.yaml.
# For your own pods, use the component in sidecar/ or the label: see docs/kubernetes-sidecar.md.
#
# Locks survive one restart of the sidecar. After more crashes in a row, kubelet's back-off
# outlasts their TTL.
#
# The pod template is that of 0.2.0, and is not generated: Kubernetes refuses to change it in a Job
# that exists. Do not copy its liveness probe into many pods: each status makes the leader list all
# agents. The component asks /healthz.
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
      initContainers:
        - name: raftlock
          image: raftlock:latest # yours, by digest
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          env:
            - name: RAFTLOCK_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: RAFTLOCK_BIND
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # The agent looks here for the file raftlock.key. Do not mount it into the
            # application's container: a program with the key can act as an agent.
            - {name: CREDENTIALS_DIRECTORY, value: /run/credentials/raftlock}
            # Pods come and go: never a voter.
            - {name: RAFTLOCK_ROLE, value: forwarder}
            - {name: RAFTLOCK_JOIN, value: "raftlock-0.raftlock,raftlock-1.raftlock,raftlock-2.raftlock,raftlock-3.raftlock,raftlock-4.raftlock"}
          # The application starts when the socket answers, with or without a leader.
          startupProbe:
            exec: {command: [/usr/bin/raftlock, status, --want, alive]}
            periodSeconds: 1
            timeoutSeconds: 6
            failureThreshold: 60
          livenessProbe:
            exec: {command: [/usr/bin/raftlock, status, --want, alive]}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            runAsUser: 65532
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: raftlock, mountPath: /run/raftlock}
            - {name: raftlock-data, mountPath: /var/lib/raftlock}
            - {name: raftlock-key, mountPath: /run/credentials/raftlock, readOnly: true}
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
          volumeMounts:
            # The directory, not the file: an agent that restarts makes a new one.
            - {name: raftlock, mountPath: /run/raftlock, readOnly: true}
      volumes:
        - name: raftlock
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: raftlock-data
          emptyDir: {}
        - name: raftlock-key
          secret: {secretName: raftlock, optional: true, defaultMode: 0440}
