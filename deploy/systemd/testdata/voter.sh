#!/usr/bin/env bash
# A HOST_SETUP for boot.sh. It makes the host voter number HOST_NUMBER of three, with the
# agent's unit as shipped, a journal, and the units in the directory HOST_UNITS.
set -euo pipefail
number=${HOST_NUMBER:?} units=/run/units

cat >/etc/raftlock/sidecar.yaml <<-YAML
	name: host$number
	bind: 127.0.0.$number
	join: [127.0.0.1, 127.0.0.2, 127.0.0.3]
	expect: 1
	join-only: false
	initial: [host1]
	insecure-plaintext: true
	audit-log: /var/log/raftlock/audit.log
YAML
# The test measures times, so other tests must not take the CPU from this host.
renice --priority -10 --pid 1 || true
rm $units/raftlock.service.d/test.conf

cp "${HOST_UNITS:?}"/* $units/
systemd-sysusers --inline 'u planner -'
install -d -m 1777 /run/jobs
install -D /mnt/tree/deploy/systemd/testdata/planner.sh /usr/local/bin/planner
printf '#!/bin/sh\necho done >>/run/jobs/report\n' >/usr/local/bin/report
chmod +x /usr/local/bin/report
# The first host is to lead, so the test starts its planner before the last host boots.
((number < 3)) || printf 'Wants=planner.service\nAfter=planner.service\n' >>$units/multi-user.target

# This journal leaves the kernel's log and auditing alone: they belong to the real host.
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >/etc/systemd/journald.conf
systemd-id128 new >/etc/machine-id
cp /lib/systemd/system/systemd-journald.socket $units/
cat >$units/systemd-journald.service <<-'UNIT'
	[Unit]
	DefaultDependencies=no
	Requires=systemd-journald.socket
	Before=sysinit.target
	[Service]
	Type=notify
	ExecStart=/lib/systemd/systemd-journald
	StandardOutput=null
	RestrictAddressFamilies=AF_UNIX
UNIT
printf 'Wants=systemd-journald.service\n' >>$units/sysinit.target

# A power-off stops all services as on a real host. systemd itself stays, so that the test can look.
printf '[Unit]\nDefaultDependencies=no\nRequires=shutdown.target\nAfter=shutdown.target\n' >$units/poweroff.target
