# Written for release 1f140e07; it has to work with every later one. Do not change it.
name: settled
data-dir: data
socket: app.sock
admin-socket: admin.sock
bind: 127.0.0.1
gossip-port: 0
peer-port: 0
expect: 1
zone: north
replace-after: off
key-file: key
require-key: true
policy-file: policy.yaml
audit-log: audit.log
