#!/usr/bin/env bash
# Adds Docker to a host of deploy/systemd/testdata/boot.sh, which calls this just before systemd starts.
# DOCKER_TOOLS is the directory of install.sh, and DOCKER_STATE is an empty one on a disk.
set -euo pipefail
[[ $PPID == 1 && -d /mnt/tree ]] || { echo 'setup.sh: only boot.sh may call this' >&2 && exit 64; }

mkdir /mnt/tools /mnt/docker
mount --bind "$DOCKER_TOOLS" /mnt/tools
mount --bind "$DOCKER_STATE" /mnt/docker
mount -t tmpfs tmpfs /tmp
[[ ! -d /opt ]] || mount -t tmpfs tmpfs /opt # containerd writes there

# Docker sees this host's network devices, and can change only the kernel's settings for this network.
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys

rm -rf /etc/docker
mkdir -p /mnt/docker/client/cli-plugins
ln -s /mnt/tools/compose/bin/docker-compose /mnt/docker/client/cli-plugins/

libraries=/mnt/tools/usr/lib/$(uname -m)-linux-gnu
cat >/run/units/docker.service <<EOT
[Service]
Type=notify
Environment=PATH=/mnt/tools/usr/bin:/mnt/tools/usr/sbin:/usr/bin:/usr/sbin
Environment=LD_LIBRARY_PATH=$libraries XTABLES_LIBDIR=$libraries/xtables
ExecStart=/mnt/tools/usr/sbin/dockerd --host unix:///mnt/docker/docker.sock --group root --data-root /mnt/docker/data --exec-opt native.cgroupdriver=cgroupfs
StandardOutput=append:/mnt/docker/docker.log
EOT
