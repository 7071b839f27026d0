# Written for release 46062b7; it has to work with every later one. Do not change it.
name: settled
data-dir: data
socket: app.sock
socket-group: 0
admin-socket: admin.sock
bind: 127.0.0.1
advertise: 127.0.0.1
gossip-port: 17946
peer-port: 17950
join: [127.0.0.1, "127.0.0.1:17946"]
expect: 1
initial:
  - settled
role: auto
insecure-plaintext: true
http: 127.0.0.1:17951
http-writes: true
limit-rate: 30000
limit-burst: "40000"
limit-concurrent: off
heartbeat-interval: 60ms
election-timeout: 2s
snapshot-interval: 1m
log-level: debug
log-format: json
