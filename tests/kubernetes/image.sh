#!/usr/bin/env bash
# Writes a container image to standard output, in the format of "docker save".
#
#   image.sh agent NAME:TAG PROGRAMS   what deploy/docker/Dockerfile builds, from the directory PROGRAMS
#   image.sh shell NAME:TAG PROGRAM...   these static programs, and the commands of a static busybox
set -euo pipefail

kind=$1 name=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

case $kind in
agent)
	install -D -t "$root/usr/bin" "$1/raftlock" "$1/raftlock-sidecar"
	install -d "$root/var/lib" "$root/run"
	install -d -m 0700 "$root/var/lib/raftlock"
	install -d -m 0750 "$root/run/raftlock"
	tar -C "$root" --owner 0 --group 0 --numeric-owner --exclude ./var/lib/raftlock --exclude ./run/raftlock -cf "$work/layer.tar" .
	tar -C "$root" --owner 65532 --group 65532 --numeric-owner -rf "$work/layer.tar" ./var/lib/raftlock ./run/raftlock
	config=$(<"$(dirname "$0")/../../deploy/docker/image.json")
	;;
shell)
	install -D -t "$root/usr/bin" "$(command -v busybox)" "$@"
	ln -s usr/bin "$root/bin"
	for applet in $(busybox --list); do [[ -e $root/usr/bin/$applet ]] || ln -s busybox "$root/usr/bin/$applet"; done
	tar -C "$root" --owner 0 --group 0 --numeric-owner -cf "$work/layer.tar" .
	# Without a command it does the job of a pod's first process: it waits, and reaps orphans.
	config='{"User": "65535:65535", "Env": ["PATH=/usr/bin"], "Cmd": ["sh", "-c", "trap exit TERM; while :; do sleep 86400 & wait; done"]}'
	;;
*) echo "image.sh: unknown kind $kind: use agent or shell" >&2 && exit 64 ;;
esac

cd "$work"
digest=$(sha256sum layer.tar)
printf '{"architecture": "%s", "os": "linux", "config": %s, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
	"$("${GO:-go}" env GOARCH)" "$config" "${digest%% *}" >config.json
printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$name" >manifest.json
tar -cf - manifest.json config.json layer.tar
