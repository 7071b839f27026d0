#!/bin/sh
# Runs when the files of a package are removed, and again for "apt purge".
set -e

if [ "$1" = purge ]; then
	# A directory that is a disk of its own is emptied, but cannot be removed.
	rm -rf /etc/raftlock /var/lib/raftlock /var/log/raftlock /etc/credstore/raftlock.key || true
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
