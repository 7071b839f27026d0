#!/usr/bin/env bash
# Puts the programs that cluster.sh needs into a directory, unless they are there. The packages
# are only unpacked, so no service starts. It needs Debian and micromamba.
#
#   install.sh DIRECTORY
set -euo pipefail

(($# == 1)) || { echo 'usage: install.sh DIRECTORY' >&2 && exit 64; }
tools=$(realpath -m "$1")
[[ ! -e $tools/installed ]] || exit 0
hash micromamba apt-get dpkg

micromamba create --quiet --yes --prefix "$tools" --channel conda-forge \
	kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd=3.4 coredns=1.8 >/dev/null

debs=$(mktemp -d)
trap 'rm -r "$debs"' EXIT
cd "$debs"
apt-get -qq -o APT::Sandbox::User="$(id -un)" download containerd runc containernetworking-plugins busybox-static
for deb in *.deb; do dpkg -x "$deb" .; done
install -t "$tools/bin" usr/bin/{containerd,containerd-shim-runc-v2,ctr} usr/lib/cni/{host-local,loopback,ptp} \
	"$(find . -type f -name runc -executable)" "$(find . -type f -name busybox -path '*bin/*')"
touch "$tools/installed"
