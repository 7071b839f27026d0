#!/usr/bin/env bash
# Stands in for "docker run" on a host of boot.sh. It starts a container that has only the CLI, and
# neither a network nor privileges. Its program holds the lock "contained".
set -euo pipefail
root=/run/container variables=() group=nogroup

mkdir -p $root/proc $root/dev $root/usr/bin
touch $root/dev/null
mount --bind /dev/null $root/dev/null
cp /usr/bin/raftlock $root/usr/bin/
while (($#)); do
	case $1 in
	--volume)
		IFS=: read -r from to mode <<<"$2"
		mkdir -p "$root$to"
		mount --bind -o "$mode" "$from" "$root$to"
		;;
	--group-add) group=$2 ;;
	--env) variables+=("$2") ;;
	esac
	shift
done
# The inner command waits for a lock that the test holds, since the container has no "sleep".
env "${variables[@]}" unshare --net --pid --fork --mount-proc=$root/proc \
	chroot --userspec=1234:1234 --groups="$group" $root \
	raftlock run contained -- raftlock run gate -- raftlock get contained >/run/container.log 2>&1 &
