#!/usr/bin/env bash
# Installs, upgrades and removes the packages, each kind in a fresh Debian that a systemd of
# its own has booted. During the upgrade a process holds a lock, and another one waits for it.
# needrestart runs after dpkg, as it does on Ubuntu's servers.
# "make release-check STEPS=packages" calls it as root:
#
#   deploy/release/lifecycle.sh OLD NEW    directories with the packages of two versions
#
# It needs mmdebstrap and a mirror of Debian. systemd-nspawn could boot the Debian too, but on
# a host without systemd it leaves its control groups behind. The RPM package is installed in
# Debian as well, with Debian's rpm, so this shows what its scripts do, and not what it is like
# on Fedora.
set -euo pipefail

case ${1:-} in
group)
	# systemd makes control groups below its own, so it gets one.
	mount -t cgroup2 cgroup2 /mnt
	group=$(mktemp -d /mnt/raftlock-release.XXXXXX)
	echo $$ >"$group/cgroup.procs"
	umount /mnt
	exec unshare --pid --fork --kill-child --cgroup --ipc --uts --net --mount-proc -- "$0" boot "$2" "$3"
	;;
sweep)
	mount -t cgroup2 cgroup2 /mnt
	find /mnt -mindepth 1 -depth -type d -path '/mnt/raftlock-release.*' -exec rmdir {} +
	exit
	;;
boot)
	# Here we are the first process of new namespaces. $2 is the root, and $3 a directory with the
	# packages.
	root=$2
	ip link set lo up
	mount -t tmpfs tmpfs /mnt
	mkdir /mnt/{upper,work,root}
	mount -t overlay overlay -o "lowerdir=$root,upperdir=/mnt/upper,workdir=/mnt/work" /mnt/root
	cd /mnt/root
	mkdir packages before
	mount --bind "$3" packages
	# Read-only, so that systemd changes no setting of this host's kernel.
	mount -t proc proc proc
	mount --bind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -t tmpfs tmpfs run
	mount -t tmpfs -o mode=755 tmpfs dev
	for device in null zero full random urandom; do
		touch "dev/$device"
		mount --bind "/dev/$device" "dev/$device"
	done
	mkdir dev/pts dev/shm
	mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
	ln --symbolic pts/ptmx dev/ptmx
	pivot_root . before
	umount --lazy /before
	mount --make-rshared /
	export container=raftlock-test
	exec /lib/systemd/systemd --system --unit=multi-user.target --show-status=no
	;;
esac

old=$(realpath "$1") new=$(realpath "$2") self=$(realpath "$0")
work=$(mktemp -d)
booted=
halt() {
	[[ -n $booted ]] || return 0
	kill -KILL "$booted" 2>/dev/null || true # unshare, which takes systemd with it
	wait "$booted" 2>/dev/null || true
	booted=
	sleep 1 # until the last process has left its control group
	unshare --mount --propagation private -- "$self" sweep
}
trap 'halt; rm -rf --one-file-system "$work"' EXIT

say() { printf '%s: %s\n' "$kind" "$*"; }

fail() {
	say "FAILED: $*"
	trap - ERR
	within journalctl --no-pager --lines=50 --unit=raftlock.service || true
	exit 1
}
set -o errtrace
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

# within COMMAND...: run it on the booted host.
within() { nsenter --target "$first" --all -- /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"; }

# until_true WHAT COMMAND...: try for a minute.
until_true() {
	local what=$1 end=$((SECONDS + 60))
	shift
	until "$@" >/dev/null 2>&1; do
		((SECONDS < end)) || fail "not within a minute: $what"
		sleep 0.1
	done
}

first_process() {
	read -ra first <"/proc/$booted/task/$booted/children" || true
	[[ -n ${first:-} && $(<"/proc/$first/comm") == systemd ]]
}

boot() {
	unshare --mount --propagation private -- "$self" group "$work/root" "$work/packages" >"$work/console.log" 2>&1 &
	booted=$!
	until_true 'the first process' first_process
	until_true 'systemd has booted' within systemctl is-active multi-user.target
}

token() { within raftlock get --json kept | sed -n '/"token": /{s/[^0-9]//gp;q}'; }
is_held() { [[ $(token) == [1-9]* ]]; } # "get" also succeeds for a free lock

# install_package VERSION, remove_package: as administrators do.
install_package() {
	case $kind in
	deb) within dpkg --install "/packages/$1.deb" ;;
	rpm) within rpm --upgrade --replacepkgs --nodeps "/packages/$1.rpm" ;;
	esac
}
remove_package() {
	case $kind in
	deb) within dpkg --remove raftlock ;;
	rpm) within rpm --erase raftlock ;;
	esac
}

main_pid() { within systemctl show --value --property=MainPID "$@"; }

# restart_outdated: what Ubuntu does after each run of apt.
restart_outdated() { within needrestart -l -r a -u NeedRestart::UI::stdio </dev/null; }

mkdir "$work/packages"
for version in old new; do
	cp "${!version}"/raftlock_*_"$(dpkg --print-architecture)".deb "$work/packages/$version.deb"
	cp "${!version}"/raftlock-*."$(uname --machine)".rpm "$work/packages/$version.rpm"
done

echo 'making a fresh Debian'
mmdebstrap --quiet --variant=minbase --include=systemd,rpm,needrestart "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$work/root"

for kind in deb rpm; do
	boot
	install_package old
	! within systemctl is-active raftlock.service >/dev/null || fail 'the agent runs before it has settings'
	within sh -c 'printf "name: alone\nexpect: 1\n" >/etc/raftlock/sidecar.yaml'
	within systemctl enable --now raftlock.socket raftlock-admin.socket raftlock.service
	until_true 'the agent waits for init' within sh -c 'raftlock status | grep "raftlock admin init"'
	within raftlock admin init --yes >/dev/null
	until_true 'the agent serves' within raftlock status --want serving

	within systemd-run --unit=holder raftlock run --ttl 8s kept -- sleep 600
	until_true 'the lock is held' is_held
	before=$(token) pid=$(main_pid raftlock.service)
	within systemd-run --unit=waiter raftlock run kept -- touch /stolen
	until_true 'the waiter waits' within sh -c 'raftlock get kept | grep "waiters: *1"'
	clients=$(main_pid holder.service waiter.service)

	for _ in 1 2; do
		install_package new
		[[ $kind != deb ]] || restart_outdated
		until_true 'the new agent serves' within raftlock status --want serving
		[[ $(main_pid holder.service waiter.service) == "$clients" ]] || fail 'the holder or the waiter was restarted'
	done
	[[ $(main_pid raftlock.service) != "$pid" ]] || fail 'the old agent still runs'
	sleep 10 # by now the lease has ended, unless the new agent renews it
	[[ $(token) == "$before" ]] || fail "the token was $before, and is $(token)"
	within systemctl is-active holder.service >/dev/null || fail 'the holder has ended'
	! within test -e /stolen || fail 'another process got the lock'
	say "upgraded; the lock is still held with token $before"
	within systemctl stop holder.service
	until_true 'the old waiter runs its command' within test -e /stolen

	pid=$(main_pid raftlock.service)
	if [[ $kind == deb ]]; then
		within sh -c 'printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d'
		install_package new
		[[ $(main_pid raftlock.service) == "$pid" ]] || fail 'the agent was restarted, although policy-rc.d forbids it'
		within rm /usr/sbin/policy-rc.d
	fi
	within sh -c 'echo "expct: 1" >>/etc/raftlock/sidecar.yaml'
	install_package new
	[[ $(main_pid raftlock.service) == "$pid" ]] || fail 'the agent was stopped, although its settings have a mistake'
	if [[ $kind == deb ]]; then
		# upgrade.md warns that needrestart would now stop the old agent.
		[[ $(within needrestart -l -b -r l) == *raftlock.service* ]] || fail 'needrestart overlooks the outdated agent'
	fi

	remove_package
	for path in /usr/bin/raftlock /usr/bin/raftlock-sidecar /usr/lib/systemd/system/raftlock.service /run/raftlock.sock /run/raftlock-admin.sock; do
		! within test -e "$path" || fail "$path is left"
	done
	! within sh -c 'ls -l /proc/[0-9]*/exe 2>/dev/null' | grep raftlock || fail 'something still runs'
	within test -e /etc/raftlock/sidecar.yaml || fail 'the settings are gone'
	if [[ $kind == deb ]]; then
		within dpkg --purge raftlock
		left=$(within find / -xdev -name '*raftlock*')
		[[ -z $left ]] || fail "left after a purge: $left"
	fi
	say 'removed'
	halt
done
