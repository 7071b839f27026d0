#!/usr/bin/env bash
# A throw-away host with systemd, RaftLock's units and a Docker engine. It lives in the namespaces of
# deploy/systemd/testdata/boot.sh, and has no route out, so it can pull nothing.
#
#   host.sh check                 say what this machine lacks, and fail if it lacks something
#   host.sh up   STATE TOOLS      start the host, with Docker's files in the new directory STATE
#   host.sh run  STATE COMMAND... run a command on the host, in this repository
#   host.sh down STATE            end the host with all its containers, and delete STATE
#
# TOOLS is the directory of install.sh, and the programs must be in bin/. The host sees STATE as
# /mnt/docker. Its logs are STATE/*.log.
set -euo pipefail

readonly tree=$(realpath "$(dirname "$0")/../..")
readonly boot=("$tree/deploy/systemd/testdata/boot.sh" "$tree" "$tree/bin")

die() { echo "host.sh: $*" >&2 && exit 1; }

# await COMMAND...: repeats the command until it succeeds, for at most a minute.
await() {
	local end=$((SECONDS + 60))
	until ("$@") >/dev/null 2>&1; do
		((SECONDS < end)) || die "gave up waiting for: $*"
		sleep 0.2
	done
}

check() {
	local program
	((EUID == 0)) || die 'Docker needs root'
	for program in /lib/systemd/systemd ip nft nsenter unshare; do
		command -v "$program" >/dev/null || die "Docker's host needs the program $program"
	done
	unshare --net --mount --pid --cgroup --fork sh -c \
		'mount -t cgroup2 cgroup2 /mnt && ip link add type bridge && ip link add type veth && nft add table ip test' 2>/dev/null ||
		die 'Docker needs the right to create namespaces, and a kernel with cgroups v2, bridges, veth and nftables'
}

# Prints the pid of the host's first process. Its namespace is compared, because pids are reused.
first_pid() {
	local pid namespace
	[[ -f $state/pid ]] && read -r pid namespace <"$state/pid" &&
		[[ $(readlink "/proc/$pid/ns/pid") == "$namespace" ]] && echo "$pid"
}

run() {
	local pid
	pid=$(first_pid) || die "no host runs in $state"
	nsenter --target "$pid" --all env -i -C /mnt/tree HOME=/mnt/docker PATH=/mnt/tools/usr/bin:/usr/bin:/usr/sbin \
		DOCKER_HOST=unix:///mnt/docker/docker.sock DOCKER_CONFIG=/mnt/docker/client "$@"
}

up() {
	check
	mkdir -m 700 "$state"
	touch "$state/systemd.log"
	DOCKER_STATE=$state DOCKER_TOOLS=$(realpath "$1") HOST_SETUP=/mnt/tree/tests/docker/setup.sh \
		"${boot[@]}" >>"$state/systemd.log" 2>&1 </dev/null &
	await find_first_process $!
	await run systemctl is-active raftlock.service
	run systemctl start docker.service
}

# Notes the child of boot.sh that has a PID namespace of its own.
find_first_process() {
	local pid namespace
	read -r pid _ <"/proc/$1/task/$1/children" || true # the file has no newline
	namespace=$(readlink "/proc/$pid/ns/pid") && [[ $namespace != "$(readlink /proc/self/ns/pid)" ]] &&
		echo "$pid $namespace" >"$state/pid"
}

# When the first process ends, the kernel ends all others, and drops their mounts.
down() {
	local pid
	[[ -e $state ]] || return 0
	[[ -f $state/systemd.log ]] || die "$state is not the directory of a host"
	if pid=$(first_pid); then
		kill -KILL "$pid"
		await test ! -e "/proc/$pid/ns/pid"
	fi
	"${boot[@]}" sweep
	rm -rf "$state"
}

case ${1:-}:$# in
check:1) check ;;
up:3 | down:2 | run:[3-9] | run:??*)
	state=$(realpath -m "$2")
	"$1" "${@:3}"
	;;
*) sed -n 's/^#   //p' "$0" >&2 && exit 64 ;;
esac
