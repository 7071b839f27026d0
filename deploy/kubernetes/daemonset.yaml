# One agent on every node. Apply it to the namespace of voters.yaml.
# Generated from deploy/helm/raftlock by "make generate". Do not edit.
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: raftlock-node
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
#         hostPath: {path: /run/raftlock, type: Directory}
#
# An update stops the agent of a node before it starts the new one. No lock is lost if that
# takes less than 8 seconds, so let the nodes pull the image first.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: raftlock-node
  labels:
    app.kubernetes.io/name: raftlock-node
spec:
  selector: {matchLabels: {app.kubernetes.io/name: raftlock-node}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raftlock-node
        raftlock.dev/agent: "true"
    spec:
      automountServiceAccountToken: false
      # Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
      enableServiceLinks: false
      # With this, the agent sees the processes of other pods, as rules of a policy need.
      hostPID: true
      priorityClassName: raftlock-node
      containers:
        - name: agent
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
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          securityContext:
            # The directories of the node belong to root. The agent has none of root's other rights.
            runAsUser: 0
            runAsGroup: 65532 # the group of the socket
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: run, mountPath: /run/raftlock}
            - {name: data, mountPath: /var/lib/raftlock}
            - {name: key, mountPath: /run/credentials/raftlock, readOnly: true}
      volumes:
        - name: run
          hostPath: {path: /run/raftlock, type: DirectoryOrCreate}
        - name: data
          hostPath: {path: /var/lib/raftlock-node, type: DirectoryOrCreate}
        - name: key
          secret:
            secretName: "raftlock"
            items: [{key: raftlock.key, path: raftlock.key}]
            defaultMode: 288 # 0440
