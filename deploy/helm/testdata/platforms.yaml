omitIDs: true
nodes: {required: true}
clusterDomain: example.org
serviceAccountName: account
commonLabels: {common: a, app.kubernetes.io/name: must-not-win}
podLabels: {pod: b}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: fast, operator: Exists}]}}]
extraVolumes: [{name: shared-volume, secret: {secretName: certificates}}]
extraVolumeMounts: [{name: shared-volume, mountPath: /shared-path}]
sidecar:
  env: [{name: C, value: sidecar-variable}]
  extraVolumes: [{name: sidecar-volume, configMap: {name: policy}}]
  extraVolumeMounts: [{name: sidecar-volume, mountPath: /sidecar-path}]
nodeAgents:
  suffix: -blue
  nodeSelector: {pool: work}
  tolerations: [{key: gpu, operator: Exists}]
