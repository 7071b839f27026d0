#!/usr/bin/env bash
# Runs TestKernels on a real kernel, without any imitation: qemu.sh [VMLINUZ]. Without the argument, it
# downloads Debian's kernel, which is Linux 6.1 on Debian 12. The clients in Python are left out. It needs
# qemu-system-x86, busybox-static and cpio, and neither root nor KVM.
set -euo pipefail
if (($# > 1)) || [[ $# == 1 && ! -f $1 ]]; then
	echo "give the file of a kernel for x86-64, such as make kernel-test KERNEL=/boot/vmlinuz-6.1.0-59-amd64; got '$*'" >&2
	exit 2
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if (($# == 0)); then
	package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
	(cd "$work" && apt-get -qq -o APT::Sandbox::User="$(id -un)" download "$package" && dpkg-deb --extract ./*.deb linux)
	set -- "$work"/linux/boot/vmlinuz-*
fi
kernel=$(realpath "$1")
cd "$(dirname "$0")/../.."

mkdir -p "$work"/root/{bin,dev,proc,sys,tmp}
export CGO_ENABLED=0 GOOS=linux GOARCH=amd64
go build -ldflags=-w -o "$work/root/bin/raftlock" ./cmd/raftlock
go build -ldflags=-w -o "$work/root/bin/raftlock-sidecar" ./cmd/sidecar
go test -c -vet=off -ldflags=-w -o "$work/root/bin/kernels.test" ./tests/kernels
cp "$(command -v busybox)" "$work/root/bin/"
cat >"$work/root/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin HOME=/tmp RAFTLOCK_PROGRAMS=/bin RAFTLOCK_REAL_KERNEL=1
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
ip link set lo up
uname -sr
/bin/kernels.test -test.v -test.run '^TestKernels$'
poweroff -f
END
chmod +x "$work/root/init"
(cd "$work/root" && find . | cpio --quiet --create --format=newc --owner=0:0) >"$work/initramfs"

# With -icount, time in the guest follows its instructions, however slow or busy the host is.
qemu-system-x86_64 -accel tcg -icount shift=1,sleep=off -m 1024 -nodefaults -display none -serial stdio -no-reboot \
	-kernel "$kernel" -initrd "$work/initramfs" -append 'console=ttyS0 quiet panic=-1' </dev/null | tee "$work/log"
grep -q '^PASS' "$work/log" && ! grep -q 'this needs' "$work/log"
