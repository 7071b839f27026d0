# "docker compose up -d" starts a cluster on this machine, for a trial. It needs Compose 2.20 or later.
name: raftlock
include: [deploy/docker/compose.yaml]
