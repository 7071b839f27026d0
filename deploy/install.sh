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

# The pages that the unit's Documentation= refers to, and the files for Prometheus and Grafana.
docs=$root$prefix/share/doc/raftlock
install -d "$docs"
install -m 0644 docs/*.{md,svg,png,yaml} deploy/observe/{alerts.yaml,dashboard.json} "$docs"

# readme DIRECTORY PAGE: install a page that the source keeps beside its code, and correct the links from and to it.
readme() {
	sed -E 's,]\((\.\./)+docs/,](,g' "$1/README.md" >"$docs/$2"
	sed -i "s,](\.\./$1/README\.md,]($2,g" "$docs"/*.md
}
readme consensus raft-library.md
readme examples/payment payment.md
readme sim simulation.md
readme sim/promise promise.md
sed -i 's,](\.\./README\.md,](simulation.md,' "$docs/promise.md"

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

	An agent that runs already goes on with the old program. To change it:
	  systemctl daemon-reload
	  systemctl restart raftlock.service
NEXT
