#!/bin/sh
# Runs when the files of a package are in place, for a first installation and for an upgrade.
set -e

systemd-sysusers /usr/lib/sysusers.d/raftlock.conf

# check: would the new agent accept this host's settings? It gets them as raftlock.service does.
# systemd-run waits for a oneshot service. With --wait it would need D-Bus, which not all have.
check() {
	set -- --quiet --collect --service-type=oneshot --property=EnvironmentFile=-/etc/raftlock/sidecar.env
	for name in User Group SupplementaryGroups; do # a drop-in may change them
		set -- "$@" "--property=$name=$(systemctl show --value --property="$name" raftlock.service)"
	done
	if [ -e /etc/credstore/raftlock.key ]; then
		set -- "$@" --property=LoadCredential=raftlock.key:/etc/credstore/raftlock.key
	fi
	systemd-run "$@" /usr/bin/raftlock-sidecar config check
}

# restart: dpkg, unlike rpm, calls this script with a word. Its administrator's policy-rc.d may
# forbid the restart. deb-systemd-invoke asks it.
restart() {
	case "$1" in
	[0-9]*) systemctl restart raftlock.service ;;
	*) deb-systemd-invoke restart raftlock.service ;;
	esac
}

# An image that is being built has no systemd that runs.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	if systemctl --quiet is-active raftlock.service; then
		# The sockets stay open during the restart, and processes keep their locks.
		if check; then
			restart "$1" || true
		else
			echo 'The RaftLock agent still runs in its old version, because the new one would not accept its settings. To see why: raftlock-sidecar config check. Then type: systemctl restart raftlock.service'
		fi
		exit 0
	fi
fi

if [ -e /etc/raftlock/sidecar.yaml ] || [ -e /etc/raftlock/sidecar.env ]; then
	echo 'The RaftLock agent does not run. To start it: systemctl enable --now raftlock.socket raftlock-admin.socket raftlock.service'
else
	echo 'The RaftLock agent is not started yet. It needs settings: see /usr/share/doc/raftlock/install.md'
fi
