apiVersion: v1
kind: Service
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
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
    {{- if .Values.tenants }}
    - {name: tenants, port: 7953, protocol: TCP}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: raftlock-join
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
spec:
  # Its address never changes, so agents find a voter while DNS still has old addresses of pods.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: raftlock}
  ports:
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    {{- if .Values.tenants }}
    - {name: tenants, port: 7953, protocol: TCP}
    {{- end }}
