# Adds a tenant's sidecar to workloads labeled raftlock.dev/sidecar=true: see docs/kubernetes-sidecar.md.
# Generated from deploy/helm/raftlock by "make generate". Do not edit.
---
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [socket.yaml]
patches:
  - target: {kind: Deployment|StatefulSet|DaemonSet|Job, labelSelector: raftlock.dev/sidecar=true}
    patch: |
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          metadata:
            labels: {raftlock.dev/sidecar: "true"}
          spec:
            # Every container of the pod is in this group, and the socket and the credentials belong to it.
            securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch}
            initContainers:
              - name: raftlock
                # A native sidecar: it starts before the application, and stops after it.
                restartPolicy: Always
                # It has RAFTLOCK_SERVER_PIN, and may have other settings, such as RAFTLOCK_PREFIX.
                envFrom: [{configMapRef: {name: raftlock-tenant}}]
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
                  - name: RAFTLOCK_NAME
                    valueFrom: {fieldRef: {fieldPath: metadata.name}}
                  - {name: RAFTLOCK_TOKEN_FILE, value: /run/credentials/raftlock/token}
                  - {name: RAFTLOCK_ROLE, value: tenant}
                  - {name: RAFTLOCK_JOIN, value: "raftlock-join.locks.svc,raftlock.locks.svc"}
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
                  - {name: raftlock-token, mountPath: /run/credentials/raftlock, readOnly: true}
            volumes:
              - name: raftlock
                emptyDir: {medium: Memory, sizeLimit: 1Mi}
              - name: raftlock-data
                emptyDir: {}
              - name: raftlock-token
                # Kubelet renews a token after 80% of its life, so the API server may be down for over 4 hours.
                projected:
                  sources:
                    - serviceAccountToken: {path: token, audience: raftlock.locks, expirationSeconds: 86400}
  - target: {kind: CronJob, labelSelector: raftlock.dev/sidecar=true}
    patch: |
      kind: CronJob
      metadata: {name: any}
      spec:
        jobTemplate:
          spec:
            template:
              metadata:
                labels: {raftlock.dev/sidecar: "true"}
              spec:
                # Every container of the pod is in this group, and the socket and the credentials belong to it.
                securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch}
                initContainers:
                  - name: raftlock
                    # A native sidecar: it starts before the application, and stops after it.
                    restartPolicy: Always
                    # It has RAFTLOCK_SERVER_PIN, and may have other settings, such as RAFTLOCK_PREFIX.
                    envFrom: [{configMapRef: {name: raftlock-tenant}}]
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
                      - name: RAFTLOCK_NAME
                        valueFrom: {fieldRef: {fieldPath: metadata.name}}
                      - {name: RAFTLOCK_TOKEN_FILE, value: /run/credentials/raftlock/token}
                      - {name: RAFTLOCK_ROLE, value: tenant}
                      - {name: RAFTLOCK_JOIN, value: "raftlock-join.locks.svc,raftlock.locks.svc"}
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
                      - {name: raftlock-token, mountPath: /run/credentials/raftlock, readOnly: true}
                volumes:
                  - name: raftlock
                    emptyDir: {medium: Memory, sizeLimit: 1Mi}
                  - name: raftlock-data
                    emptyDir: {}
                  - name: raftlock-token
                    # Kubelet renews a token after 80% of its life, so the API server may be down for over 4 hours.
                    projected:
                      sources:
                        - serviceAccountToken: {path: token, audience: raftlock.locks, expirationSeconds: 86400}
# A patch would have to know the names of the application's containers.
replacements:
  - source: {kind: ConfigMap, name: raftlock-socket, fieldPath: env}
    targets:
      - select: {kind: Deployment, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=RAFTLOCK_SOCKET]"]
        options: {create: true}
      - select: {kind: StatefulSet, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=RAFTLOCK_SOCKET]"]
        options: {create: true}
      - select: {kind: DaemonSet, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=RAFTLOCK_SOCKET]"]
        options: {create: true}
      - select: {kind: Job, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=RAFTLOCK_SOCKET]"]
        options: {create: true}
      - select: {kind: CronJob, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.jobTemplate.spec.template.spec.containers.*.env.[name=RAFTLOCK_SOCKET]"]
        options: {create: true}
  - source: {kind: ConfigMap, name: raftlock-socket, fieldPath: volumeMounts}
    targets:
      - select: {kind: Deployment, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.volumeMounts.[name=raftlock]"]
        options: {create: true}
      - select: {kind: StatefulSet, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.volumeMounts.[name=raftlock]"]
        options: {create: true}
      - select: {kind: DaemonSet, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.volumeMounts.[name=raftlock]"]
        options: {create: true}
      - select: {kind: Job, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.template.spec.containers.*.volumeMounts.[name=raftlock]"]
        options: {create: true}
      - select: {kind: CronJob, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.jobTemplate.spec.template.spec.containers.*.volumeMounts.[name=raftlock]"]
        options: {create: true}
# This runs last. With the object gone, several bases of one overlay can use the component.
transformers:
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: raftlock-socket}
    target: {kind: ConfigMap, name: raftlock-socket}
    patch: '{$patch: delete, kind: ConfigMap, metadata: {name: raftlock-socket}}'
