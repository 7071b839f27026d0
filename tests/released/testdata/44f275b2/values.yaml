# Written for release 44f275b2; it has to work with every later chart. Do not change it.
# It sets every value. Each quantity, and each word that begins with "given", must appear in the rendered objects.
image: {repository: given-repository, tag: given-tag, pullPolicy: Never}
imagePullSecrets: [{name: given-pull-secret}]
voters: 3
existingSecret: given-secret
env: [{name: RAFTLOCK_ZONE, value: given-variable}]
storage: {size: 3Gi, className: given-class}
zones: {topologyKey: given-topology, required: true}
resources: {requests: {cpu: 301m, memory: 301Mi}, limits: {memory: 1301Mi}}
nodeSelector: {disk: given-node}
tolerations: [{key: given-toleration, operator: Exists}]
priorityClassName: given-priority
podAnnotations: {note: given-annotation}
sidecar:
  injection: true
  namespaces: [given-namespace]
  resources: {requests: {cpu: 52m, memory: 72Mi}, limits: {memory: 1302Mi}}
nodeAgents:
  enabled: true
  resources: {requests: {cpu: 53m, memory: 73Mi}, limits: {memory: 1303Mi}}
networkPolicy: {enabled: true}
podMonitor: {enabled: true, interval: 17s, labels: {team: given-monitor}}
alerts: {enabled: true, labels: {team: given-alerts}}
