# The objects are named "raftlock" whatever the release is called: install one release in a
# namespace.

image:
  repository: raftlock
  tag: latest # may end with @sha256:DIGEST
  pullPolicy: IfNotPresent
imagePullSecrets: [] # a pod with a sidecar uses its own

# 1, 3 or 5. To change it later, see "Change the number of voters" in docs/kubernetes-operate.md.
voters: 5

# true: the voters found a cluster without "raftlock admin init". This is for throwaway clusters,
# because voters that lose their volumes can then found a second one.
trial: false

# The namespaces of applications. Their sidecars have no key, and reach only the locks listed here.
# See docs/kubernetes-tenants.md.
#
#   tenants:
#     shop: {}                      # its lock "report" is "shop/report"
#     bank:
#       locks: [bank/, migrations/] # prefixes, or "all". The sidecar adds the first to each name...
#       prefix: ""                  # ...or else this
#       confirm-first-prefix: bank/ # to change the first of locks, or if it is an unusual one
#       quotas: {sidecars: 500, memory: 16MiB, requests-per-second: 1000}
#       resources:                  # of its sidecars, in place of sidecar.resources
#         requests: {cpu: 50m, memory: 64Mi}
#         limits: {cpu: "1", memory: 1Gi}
tenants: {}

# The voters' metrics show every tenant's name, quotas and use. So with tenants, the NetworkPolicy admits
# only the release's namespace and these, such as that of your Prometheus. With tenants, an upgrade or
# podMonitor fails until you have set this list, which may be empty.
#
#   metricsNamespaces: [monitoring]

# The certificate by which tenants' sidecars know the voters.
tenantsCertificate:
  # The name of a Secret with the entries "tls.crt" and "tls.key". If it is empty, the chart makes
  # the Secret "raftlock-tenants" once. You need it if you set existingSecret below.
  existingSecret: ""
  # More certificates that new sidecars accept, as sha256:HEX. Argo CD and "helm template" cannot
  # read the Secret, and need its pin here.
  pins: []

# After a backup was restored on new volumes: the id of the lost cluster, which the restore prints.
# Its tenants' running pods may then join this one.
tenantsFormerClusters: []

# The name of a Secret with the entry "raftlock.key". If it is empty, the first install makes
# the Secret "raftlock". Set it with Argo CD or "helm template": they cannot see whether a key
# exists, and would make a new one each time.
existingSecret: ""

# More variables for every agent that has the key, such as {name: RAFTLOCK_LOG_FORMAT, value: json},
# and more volumes, such as a policy or certificates.
env: []
extraVolumes: []
extraVolumeMounts: []

# Labels for every object, and for the pods of voters and node agents.
commonLabels: {}
# The ServiceAccount of voters and node agents. It needs no rights.
serviceAccountName: ""
# true: set no runAsUser, runAsGroup or fsGroup, because the platform assigns them, as OpenShift does.
omitIDs: false
# true: leave out the disruption budget "raftlock-extra", whose "maxUnavailable: 0" AKS and Gatekeeper
# refuse. Pods that "kubectl scale" has added can then be evicted together, even if they vote.
omitExtraBudget: false
# Such as cluster.local. If it is empty, sidecars find the voters through their DNS search path.
clusterDomain: ""

# Each voter's volume. Every write is synced, so take a class with fast disks. Kubernetes does
# not let these change after the install. 2Gi has room for 330 MiB of locks (docs/limits.md).
storage:
  size: 2Gi
  className: "" # the default class

# "Choose a layout" in docs/kubernetes.md says which of these to set for production.
nodes:
  # true: no node gets more than two of five voters, or one of three. A voter stays Pending instead,
  # so this needs at least three nodes. If you set both, it applies in place of "required".
  noMajority: false
  # true: a voter stays Pending rather than make the spread over the nodes uneven. With zonal
  # volumes that can last until you add a node to its zone, and the budget blocks drains meanwhile.
  # Cordoned nodes do not count, so a drain of one of three nodes gives another the majority.
  required: false
zones:
  # The label of nodes that says which of them fail together.
  topologyKey: topology.kubernetes.io/zone
  # true: a voter stays Pending rather than make the spread over the zones uneven. If a zone's only
  # node has two voters, it cannot be drained then.
  required: false

# These are for the voters. Set no CPU limit: a throttled leader costs an election. No application
# reaches a voter's socket, so its memory depends on the locks, and on the number of agents: the
# leader needs about 150 kB for each (docs/limits.md).
resources:
  requests: {cpu: 250m, memory: 128Mi}
  limits: {memory: 1Gi}
nodeSelector: {}
tolerations: []
affinity: {} # merged into the chart's preference for separate nodes
priorityClassName: ""
podLabels: {}
podAnnotations: {}

sidecar:
  # Add the sidecar to pods with the label raftlock.dev/sidecar=true, if the cluster has
  # MutatingAdmissionPolicy. To install the policy, you need a cluster administrator's rights.
  injection: true
  # Other namespaces than that of the release whose sidecars have the cluster's key. Each needs a
  # copy of the Secret. Prefer "tenants".
  namespaces: []
  # As above, for all sidecars and only for them.
  env: []
  extraVolumes: []
  extraVolumeMounts: []
  # One user of the socket can make an agent use up to 1.5 GiB more (docs/limits.md).
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 2Gi}

# One agent on every node, in place of sidecars. It needs the Pod Security level "privileged".
nodeAgents:
  enabled: false
  # For a second release with node agents, such as "-blue": its pods mount /run/raftlock-blue.
  suffix: ""
  nodeSelector: {}
  tolerations: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 2Gi}

networkPolicy:
  enabled: true

# These two need the Prometheus Operator. Give them the labels that your Prometheus selects.
podMonitor:
  enabled: false
  interval: 10s
  labels: {}
alerts:
  enabled: false
  labels: {}
