#!/usr/bin/env bash
# Puts the programs, the units, the user, the shells' completions, the man pages and the
# pages of docs where systemd, shells and people look for them. "make install" calls it,
# and "make release" for packages. It starts and enables nothing, but prints what to type next.
#
#   BIN      where the built programs are (bin)
#   PREFIX   where they go (/usr); the units follow it
#   DESTDIR  goes before every path, to make packages
set -euo pipefail
umask 022 # everybody may read what is installed
cd "$(dirname "$0")/.."

bin=${BIN:-bin}
prefix=${PREFIX:-/usr}
root=${DESTDIR:-}

# program NAME: copied under another name and renamed, since the running agent's
# file cannot be written to.
program() {
	install -D -m 0755 "$bin/$1" "$root$prefix/bin/.$1.new"
	mv -f "$root$prefix/bin/.$1.new" "$root$prefix/bin/$1"
}
program raftlock-sidecar
program raftlock

units=$root$prefix/lib/systemd/system
install -d "$units"
for unit in raftlock.service raftlock.socket raftlock-admin.socket; do
	sed "s,/usr/bin/,$prefix/bin/,g; s,/usr/share/,$prefix/share/,g" "deploy/systemd/$unit" >"$units/$unit"
done
install -D -m 0644 deploy/systemd/raftlock.sysusers.conf "$root$prefix/lib/sysusers.d/raftlock.conf"
mkdir -p "$root/etc/raftlock" # for what the agent is told; its mode stays as it is

# The manual, to which the unit's Documentation= refers, the files for Prometheus and Grafana, and check.sh.
docs=$root$prefix/share/doc/raftlock
files=(docs/*.{md,svg,png,yaml} CHANGELOG.md tests/bench/speed/overload.svg deploy/observe/{alerts.yaml,dashboard.json})
install -d "$docs"
install -m 0644 "${files[@]}" "$docs"
install -m 0755 examples/check/check.sh "$docs"

# The repository keeps some pages beside their code. Here they are beside the others, so all links are corrected.
{
	for file in "${files[@]}" examples/check/check.sh; do echo "$file ${file##*/}"; done
	printf '%s/README.md %s.md\n' \
		sdk/go go sdk/python python sdk/node node sdk/java java examples/payment payment examples/check check \
		tests/bench benchmarks tests/bench/speed comparison consensus raft-library tests/sim simulation tests/sim/promise promise
} | awk -f deploy/pages.awk "$docs"

# complete SHELL FILE: install the completion script that the CLI generates.
complete() {
	install -d "$root$prefix/share/$(dirname "$2")"
	"$bin/raftlock" completion "$1" >"$root$prefix/share/$2"
}
complete bash bash-completion/completions/raftlock
complete zsh zsh/site-functions/_raftlock
complete fish fish/vendor_completions.d/raftlock.fish

# manual SECTION NAME SUMMARY PAGE: a man page, made of a page of docs.
manual() {
	install -d "$root$prefix/share/man/man$1"
	awk -v section="$1" -v title="$2" -v summary="$3" -f deploy/manual.awk "docs/$4" |
		gzip -9n >"$root$prefix/share/man/man$1/$2.$1.gz"
}
manual 1 raftlock 'take and show distributed locks' reference-cli.md
manual 8 raftlock-sidecar 'the agent of the distributed lock service RaftLock' reference-sidecar.md

[[ -n "$root" ]] || cat <<-'NEXT'
	installed. To begin:
	  systemd-sysusers                    # makes the user and group raftlock
	  $EDITOR /etc/raftlock/sidecar.yaml  # name, bind, join, key-file: see docs
	  systemctl daemon-reload
	  systemctl enable --now raftlock.socket raftlock-admin.socket raftlock.service
	  raftlock admin init                 # only at a cluster's first start, on one host

	An agent that runs already goes on with the old program. To change it:
	  systemctl daemon-reload
	  systemctl restart raftlock.service
NEXT
