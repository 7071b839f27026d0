# Five voters. They need the Secret "raftlock": see "On Kubernetes without Helm" in docs/install-other.md.
# Generated from deploy/helm/raftlock by "make generate". Do not edit.
---
apiVersion: v1
kind: Service
metadata:
  name: raftlock
  labels:
    app.kubernetes.io/name: raftlock
spec:
  # Headless: this name has the addresses of all voters, and each has a name of its own.
  clusterIP: None
  # No voter is ready before they have found each other.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: raftlock}
  ports:
    - {name: gossip-udp, port: 7946, protocol: UDP}
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    - {name: peer, port: 7950, protocol: TCP}
---
apiVersion: v1
kind: Service
metadata:
  name: raftlock-join
  labels:
    app.kubernetes.io/name: raftlock
spec:
  # Its address never changes, so agents find a voter while DNS still has old addresses of pods.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: raftlock}
  ports:
    - {name: gossip-tcp, port: 7946, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftlock
spec:
  # One voter at a time. maxUnavailable would count from the StatefulSet's replicas, and so
  # allow an eviction after "kubectl scale" has taken voters away.
  minAvailable: 4
  selector:
    matchLabels: {app.kubernetes.io/name: raftlock}
    matchExpressions:
      - {key: statefulset.kubernetes.io/pod-name, operator: In, values: [raftlock-0,raftlock-1,raftlock-2,raftlock-3,raftlock-4]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftlock-extra
spec:
  # Pods that "kubectl scale" has added may vote, but must not raise the budget above.
  maxUnavailable: 0
  selector:
    matchLabels: {app.kubernetes.io/name: raftlock}
    matchExpressions:
      - {key: statefulset.kubernetes.io/pod-name, operator: Exists}
      - {key: statefulset.kubernetes.io/pod-name, operator: NotIn, values: [raftlock-0,raftlock-1,raftlock-2,raftlock-3,raftlock-4]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftlock
spec:
  # Only agents reach the ports of agents, if the cluster's network enforces policies. The key
  # protects them in any case. Pods labeled raftlock.dev/sidecar are not selected, because that
  # would close their application's ports.
  podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
        - podSelector: {matchLabels: {raftlock.dev/sidecar: "true"}}
      ports:
        - {port: 7946, protocol: UDP}
        - {port: 7946, protocol: TCP}
        - {port: 7950, protocol: TCP}
    # Metrics. No policy blocks the probes, which come from the pod's own node.
    - ports:
        - {port: 7952, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftlock
  labels:
    app.kubernetes.io/name: raftlock
spec:
  serviceName: raftlock
  replicas: 5
  # A first start waits for all voters. An update replaces ready pods one after another.
  # From Kubernetes 1.37, it first replaces all outdated pods that are not ready, at once.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: raftlock}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raftlock
        raftlock.dev/agent: "true"
    spec:
      # With tenants, a voter fetches the public keys that sign their tokens.
      automountServiceAccountToken: false
      # Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      # Voters prefer nodes of their own. A soft spread constraint would ignore nodes without a zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raftlock
              topologyKey: kubernetes.io/hostname
            weight: 100
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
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
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # With this, status and an alert name a node that has the majority.
            - name: RAFTLOCK_MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            # Kubernetes 1.35 and later copy this label from the node. Before, it is empty.
            - name: RAFTLOCK_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: RAFTLOCK_EXPECT, value: "5"}
            # With names, a first start that is cut in two cannot make two clusters.
            - {name: RAFTLOCK_INITIAL, value: "raftlock-0,raftlock-1,raftlock-2,raftlock-3,raftlock-4"}
            - {name: RAFTLOCK_JOIN, value: "raftlock-join,raftlock-0.raftlock,raftlock-1.raftlock,raftlock-2.raftlock,raftlock-3.raftlock,raftlock-4.raftlock"}
            - {name: RAFTLOCK_ADMIN_SOCKET, value: /run/raftlock/admin.sock}
          ports:
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: peer, containerPort: 7950, protocol: TCP}
            - {name: rl-metrics, containerPort: 7952, protocol: TCP}
          # After a start, this succeeds only when the next voter may be stopped. The disruption
          # budget and updates rely on that.
          readinessProbe:
            httpGet: {path: /readyz, port: 7952}
            periodSeconds: 1
            timeoutSeconds: 2
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"250m","memory":"128Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftlock}
            - {name: run, mountPath: /run/raftlock}
            - {name: key, mountPath: /run/credentials/raftlock, readOnly: true}
      volumes:
        - name: key
          secret:
            secretName: "raftlock"
            items: [{key: raftlock.key, path: raftlock.key}]
            defaultMode: 288 # 0440
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        # Every write is synced, so take a class with fast disks.
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 2Gi}}
