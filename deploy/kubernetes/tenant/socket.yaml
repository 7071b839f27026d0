# Copied from ../sidecar by "make generate". Do not edit.
# What kustomization.yaml adds to each container of the application. It then deletes this object.
apiVersion: v1
kind: ConfigMap
metadata: {name: raftlock-socket}
env: {name: RAFTLOCK_SOCKET, value: /run/raftlock/raftlock.sock}
volumeMounts: {name: raftlock, mountPath: /run/raftlock, readOnly: true}
