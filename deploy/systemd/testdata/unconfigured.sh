#!/usr/bin/env bash
# A HOST_SETUP for boot.sh. It leaves the host as the package does: without settings, and with
# no unit enabled. The user "app" stands for an application.
set -euo pipefail

rm /etc/raftlock/sidecar.yaml
# The test waits for this unit. No real host has it, so only the new systemd can report it as active.
printf '[Unit]\nDefaultDependencies=no\n' >/run/units/unconfigured.target
sed -i 's/^Wants=raftlock.*/Wants=unconfigured.target/' /run/units/multi-user.target
sed -i '/^WatchdogSec=/d' /run/units/raftlock.service.d/test.conf
systemd-sysusers --inline 'u app -'
