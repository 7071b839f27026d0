#!/usr/bin/env bash
# Puts Debian's Docker and conda-forge's Compose into a directory, unless they are there. The packages
# are only unpacked, so no service starts. It needs Debian and micromamba.
#
#   install.sh DIRECTORY
set -euo pipefail

(($# == 1)) || { echo 'usage: install.sh DIRECTORY' >&2 && exit 64; }
tools=$(realpath -m "$1")
[[ ! -e $tools/installed ]] || exit 0
hash micromamba apt-get dpkg

rm -rf "$tools"
micromamba create --quiet --yes --prefix "$tools/compose" --channel conda-forge docker-compose=2 >/dev/null

debs=$(mktemp -d)
trap 'rm -r "$debs"' EXIT
cd "$debs"
apt-get -qq -o APT::Sandbox::User="$(id -un)" download docker.io containerd runc tini busybox-static \
	iptables libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0
for deb in *.deb; do dpkg -x "$deb" "$tools"; done
ln -s xtables-nft-multi "$tools/usr/sbin/iptables"
touch "$tools/installed"
