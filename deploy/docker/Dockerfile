# The agent and the CLI in an image with only their licenses: no shell, no libc.
# From the root of the repository:
#
#   docker build -f deploy/docker/Dockerfile -t raftlock .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN mkdir -p /out/bin /out/doc
# Directories that the agent may write to. New volumes inherit their owner and mode.
# COPY --chmod cannot set the mode: the classic builder refuses it, and BuildKit gives it to the parents too.
RUN umask 022 && mkdir -p /out/root/var/lib /out/root/run \
    && mkdir -m 0700 /out/root/var/lib/raftlock && mkdir -m 0750 /out/root/run/raftlock \
    && chown -R 65532:65532 /out/root/var /out/root/run
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags="-s -w" -o /out/bin/raftlock-sidecar ./cmd/sidecar
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags="-s -w" -o /out/bin/raftlock ./cmd/raftlock
RUN cp LICENSE /out/doc/ && deploy/release/notices.sh linux >/out/doc/THIRD_PARTY_NOTICES

FROM scratch
COPY --from=build /out/bin/ /usr/bin/
COPY --from=build /out/doc/ /usr/share/doc/raftlock/
COPY --from=build /out/root/ /
# Applications mount /run/raftlock. The admin socket is elsewhere: never mount that.
# The data directory is below the volume, because the agent's user must own it, and mounted
# volumes often belong to root.
ENV PATH=/usr/bin \
    RAFTLOCK_SOCKET=/run/raftlock/raftlock.sock \
    RAFTLOCK_ADMIN_SOCKET=/var/lib/raftlock/admin.sock \
    RAFTLOCK_DATA_DIR=/var/lib/raftlock/agent
# Numeric ids, because the image has no /etc/passwd. The group may use the socket.
USER 65532:65532
VOLUME ["/var/lib/raftlock", "/run/raftlock"]
# 7946: gossip, UDP and TCP. 7950: Raft, and links between agents.
EXPOSE 7946/udp 7946/tcp 7950/tcp
# Not "healthy": a missing voter elsewhere must not fail this container's check.
HEALTHCHECK --interval=10s --timeout=6s --start-period=30s --retries=3 CMD ["/usr/bin/raftlock", "status", "--want", "serving", "--brief"]
ENTRYPOINT ["/usr/bin/raftlock-sidecar"]
