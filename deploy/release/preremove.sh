#!/bin/sh
# Runs before the files of a package are removed. For an upgrade, the first argument is
# "upgrade" (dpkg) or 1 (rpm), and the agent goes on running.
set -e

case "$1" in
remove | 0)
	units='raftlock.service raftlock.socket raftlock-admin.socket'
	if [ -d /run/systemd/system ]; then
		if [ "$1" = remove ]; then
			deb-systemd-invoke stop $units # it asks the administrator's policy-rc.d
		else
			systemctl stop $units
		fi
	fi
	systemctl --quiet disable $units
	;;
esac
