# Five voters and a forwarder on one machine, to see how they behave. In the root of the repository:
#
#   docker compose up -d
#   docker compose exec forwarder raftlock status
#   docker compose kill voter3
#   docker compose start voter3
#
# With "-f deploy/docker/compose.yaml", these commands act on the same containers and volumes.
#
# Not for production as it is: five voters of one machine fail together, and found a new cluster
# whenever their volumes are empty.
name: raftlock

x-agent: &agent
  image: raftlock
  pull_policy: never # "key" builds it, and no registry has it
  depends_on: {key: {condition: service_completed_successfully}}
  restart: on-failure
  # A stop hands leadership over, and the locks of living processes stay held.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  RAFTLOCK_KEY_FILE: /etc/raftlock/cluster.key
  RAFTLOCK_JOIN_ONLY: "false"
  RAFTLOCK_EXPECT: "5"
  RAFTLOCK_JOIN: 10.89.7.11,10.89.7.12,10.89.7.13,10.89.7.14,10.89.7.15

services:
  # Makes the cluster's key at the first start. Without one, the host's users could send the agents false gossip.
  key:
    image: raftlock
    pull_policy: never
    # Only here: Docker fails if several services build the same image at the same time.
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
    command: [key, new, /var/lib/raftlock/cluster.key]
    network_mode: none
    read_only: true
    healthcheck: {disable: true}
    volumes: ["key:/var/lib/raftlock"]

  voter1:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: voter1, RAFTLOCK_BIND: 10.89.7.11}
    networks: {peers: {ipv4_address: 10.89.7.11}}
    volumes: ["voter1:/var/lib/raftlock", "key:/etc/raftlock:ro"]
  voter2:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: voter2, RAFTLOCK_BIND: 10.89.7.12}
    networks: {peers: {ipv4_address: 10.89.7.12}}
    volumes: ["voter2:/var/lib/raftlock", "key:/etc/raftlock:ro"]
  voter3:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: voter3, RAFTLOCK_BIND: 10.89.7.13}
    networks: {peers: {ipv4_address: 10.89.7.13}}
    volumes: ["voter3:/var/lib/raftlock", "key:/etc/raftlock:ro"]
  voter4:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: voter4, RAFTLOCK_BIND: 10.89.7.14}
    networks: {peers: {ipv4_address: 10.89.7.14}}
    volumes: ["voter4:/var/lib/raftlock", "key:/etc/raftlock:ro"]
  voter5:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: voter5, RAFTLOCK_BIND: 10.89.7.15}
    networks: {peers: {ipv4_address: 10.89.7.15}}
    volumes: ["voter5:/var/lib/raftlock", "key:/etc/raftlock:ro"]

  # The agent beside an application: it never votes, and its socket is in a
  # volume that both mount.
  forwarder:
    <<: *agent
    environment: {<<: *environment, RAFTLOCK_NAME: forwarder, RAFTLOCK_BIND: 10.89.7.21, RAFTLOCK_ROLE: forwarder}
    networks: {peers: {ipv4_address: 10.89.7.21}}
    volumes: ["forwarder:/var/lib/raftlock", "key:/etc/raftlock:ro", "socket:/run/raftlock"]

  # An application. It is in the socket's group, has no network at all, and sees
  # the socket's directory read-only.
  app:
    image: raftlock
    pull_policy: never
    depends_on: {forwarder: {condition: service_healthy}}
    user: "1000:65532"
    network_mode: none
    read_only: true
    environment: {RAFTLOCK_SOCKET: /run/raftlock/raftlock.sock}
    volumes: ["socket:/run/raftlock:ro"]
    healthcheck: {disable: true}
    entrypoint: ["/usr/bin/raftlock"]
    command: ["run", "nightly-report", "--", "/usr/bin/raftlock", "get", "nightly-report"]

networks:
  peers:
    internal: true
    ipam: {config: [{subnet: 10.89.7.0/24}]}

volumes: {key: {}, voter1: {}, voter2: {}, voter3: {}, voter4: {}, voter5: {}, forwarder: {}, socket: {}}
