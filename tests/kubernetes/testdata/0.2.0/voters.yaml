# Five voters. They keep the locks; agents in other pods forward to them
# (application.yaml has one). Apply it to a namespace of its own:
#
#   kubectl create namespace locks
#   raftlock-sidecar key new > raftlock.key
#   kubectl -n locks create secret generic raftlock --from-file raftlock.key
#   kubectl -n locks apply -f deploy/kubernetes/voters.yaml
#   kubectl -n locks exec raftlock-0 -c agent -- raftlock status
#
# The agents recognize each other by the key in the Secret. Without the Secret, an agent
# does not start, and its log says why. If your cluster runs without a key, see "From
# plaintext to a key" in docs/security.md before you apply this.
apiVersion: v1
kind: Service
metadata:
  name: raftlock
  labels: {app.kubernetes.io/name: raftlock}
spec:
  # Headless: every voter has a name that others find it by.
  clusterIP: None
  # None is ready before all have found each other.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: raftlock}
  ports:
    - {name: gossip-udp, port: 7946, protocol: UDP}
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    - {name: peer, port: 7950, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftlock
spec:
  # Drains and upgrades take one at a time, which leaves one more that may fail.
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: raftlock}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftlock
spec:
  # Agents speak to agents: in both directions, voters or not. This works only if the
  # cluster's network enforces such policies. The key protects the agents without it too.
  podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
      ports:
        - {port: 7946, protocol: UDP}
        - {port: 7946, protocol: TCP}
        - {port: 7950, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftlock
  labels: {app.kubernetes.io/name: raftlock}
spec:
  serviceName: raftlock
  replicas: 5
  # All at once: a first start waits for every one of them. An update still replaces one after
  # another, and waits until each is ready. No lock is lost.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: raftlock}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raftlock
        raftlock.dev/agent: "true"
    spec:
      automountServiceAccountToken: false
      # Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
      enableServiceLinks: false
      # A stop hands leadership over, and closes Raft.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        # Two voters on one node fail together. So each gets a node of its own, and fewer than
        # five nodes get the same number, give or take one.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # nodes that take no voters do not count
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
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
          image: raftlock:latest # yours, by digest
          imagePullPolicy: IfNotPresent
          env:
            - name: RAFTLOCK_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # It changes with every start, and is followed.
            - name: RAFTLOCK_BIND
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # The agent looks here for the file raftlock.key.
            - {name: CREDENTIALS_DIRECTORY, value: /run/credentials/raftlock}
            - {name: RAFTLOCK_EXPECT, value: "5"}
            # Names, so that a first start that is cut in two makes no two clusters.
            - {name: RAFTLOCK_INITIAL, value: "raftlock-0,raftlock-1,raftlock-2,raftlock-3,raftlock-4"}
            - {name: RAFTLOCK_JOIN, value: "raftlock-0.raftlock,raftlock-1.raftlock,raftlock-2.raftlock,raftlock-3.raftlock,raftlock-4.raftlock"}
            # Nobody else mounts this folder here.
            - {name: RAFTLOCK_ADMIN_SOCKET, value: /run/raftlock/admin.sock}
          ports:
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: peer, containerPort: 7950, protocol: TCP}
          readinessProbe:
            exec: {command: [/usr/bin/raftlock, status, --want, serving]}
            periodSeconds: 10
            timeoutSeconds: 6
          # Alive, and no more than that: to restart voters because there is no
          # quorum would not bring one.
          livenessProbe:
            exec: {command: [/usr/bin/raftlock, status, --want, alive]}
            initialDelaySeconds: 30
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            # No limit of processor time: a throttled leader costs an election.
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftlock}
            - {name: run, mountPath: /run/raftlock}
            - {name: key, mountPath: /run/credentials/raftlock, readOnly: true}
      volumes:
        - name: key
          secret: {secretName: raftlock, optional: true, defaultMode: 0440}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        # Every write is synced: take a class with a fast local or block device.
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 2Gi}}
