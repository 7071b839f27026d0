# An application with its agent. The agent is a native sidecar container
# (Kubernetes 1.29 and later): it starts before the application and stops after it.
# Apply this to the namespace of voters.yaml. For another namespace, copy the Secret
# there, use longer names in RAFTLOCK_JOIN (raftlock-0.raftlock.locks.svc) and widen the
# NetworkPolicy.
#
# When the application dies, its locks are free milliseconds later, whatever killed
# it. They stay held while the agent restarts. Both need shareProcessNamespace below
# on nodes whose Linux is older than 6.9 (see there).
#
# The NetworkPolicy of voters.yaml holds for this pod too, by its label: an application
# that serves ports needs another policy, which lets its own clients in.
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
      # KEEP THIS on nodes whose Linux is older than 6.9 ("kubectl get nodes -o wide"
      # shows it). Without it, the agent cannot see the application's processes there:
      # each restart of the agent's container loses all locks of the pod, and before
      # 6.5 the locks of a dead process are free only when their lease ends.
      # With it, the containers see each other's processes, and the application is
      # not process 1. From 6.9 on it makes no difference to locks.
      shareProcessNamespace: true
      # The agent ends after the application, and keeps no job from its end.
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        # The socket's group, in every container: who is in it may use locks.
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
          # The application begins when the socket answers. Without a leader it
          # begins all the same: it asks, waits, and is told why.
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
        # What holds the locks. This one has the tool for an application: each
        # pod waits its turn, and the next one gets the lock when it ends.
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
            # The folder, not the file: an agent that restarts makes a new one.
            - {name: raftlock, mountPath: /run/raftlock, readOnly: true}
      volumes:
        - name: raftlock
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: raftlock-data
          emptyDir: {}
        - name: raftlock-key
          secret: {secretName: raftlock, optional: true, defaultMode: 0440}
