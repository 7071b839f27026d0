# A patch for ../voters.yaml that does what the chart's value nodes.noMajority does: no node gets more
# than two of the five voters. It needs three nodes. See "On Kubernetes without Helm" in docs/install-other.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftlock
spec:
  template:
    spec:
      topologySpreadConstraints:
        - maxSkew: 2
          minDomains: 5
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app.kubernetes.io/name: raftlock}}
