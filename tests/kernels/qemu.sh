#!/usr/bin/env bash
# Runs TestKernels on a real kernel, without any imitation: qemu.sh amd64|arm64 [VMLINUZ]. Before that, an agent opens
# data that a release wrote on amd64. Without VMLINUZ, it downloads Debian's kernel, which is Linux 6.1 on Debian 12.
# The clients in Python are left out. It needs QEMU and cpio, and neither root nor KVM.
set -euo pipefail
arch=${1:-} kernel=${2:-}
case $arch in
amd64) machine=(qemu-system-x86_64) console=ttyS0 ;;
arm64) machine=(qemu-system-aarch64 -machine virt -cpu neoverse-n1) console=ttyAMA0 ;;
*)
	echo "the architecture must be amd64 or arm64; got '$arch'" >&2
	exit 2
	;;
esac
if (($# > 2)) || [[ $kernel && ! -f $kernel ]]; then
	echo "give the file of a kernel for $arch, such as tests/kernels/qemu.sh amd64 /boot/vmlinuz-6.1.0-59-amd64; got '${*:2}'" >&2
	exit 2
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/lists/partial "$work"/root/{bin,dev,proc,sys,tmp}

# unpack downloads a package for the guest. Its lists are its own, so the host's apt learns of no other architecture.
apt=(-o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User="$(id -un)"
	-o Dir::State::lists="$work/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$work")
unpack() { (cd "$work" && apt-get "${apt[@]}" -qq download "$1" && dpkg-deb --extract "$1"_*.deb debian); }
busybox=$(command -v busybox)
if [[ $arch == arm64 || ! $kernel ]]; then
	apt-get "${apt[@]}" -qq update
	unpack busybox-static
	busybox=$(find "$work/debian" -type f -path '*/bin/busybox')
fi
if [[ ! $kernel ]]; then
	unpack "$(apt-cache "${apt[@]}" depends "linux-image-cloud-$arch" | awk '/Depends: linux-image/ { print $2 }')"
	kernel=$(echo "$work"/debian/boot/vmlinuz-*)
fi
kernel=$(realpath "$kernel")
cd "$(dirname "$0")/../.."

export CGO_ENABLED=0 GOOS=linux GOARCH=$arch
go build -ldflags=-w -o "$work/root/bin/raftlock" ./cmd/raftlock
go build -ldflags=-w -o "$work/root/bin/raftlock-sidecar" ./cmd/sidecar
go test -c -vet=off -ldflags=-w -o "$work/root/bin/kernels.test" ./tests/kernels
cp "$busybox" "$work/root/bin/"
tar --extract --no-same-owner --file tests/released/testdata/602f069a/one-agent-killed.tar.gz --directory "$work/root/tmp"
cat >"$work/root/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin HOME=/tmp RAFTLOCK_PROGRAMS=/bin RAFTLOCK_REAL_KERNEL=1
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
ip link set lo up
uname -srm

raftlock-sidecar --dev --dev-dir /tmp/dev --log-level warn &
raftlock --socket /tmp/dev/raftlock.sock run --timeout 1m new -- true &&
	raftlock --socket /tmp/dev/raftlock.sock get in-journal --json | grep -Eq '"token": ?8\b' &&
	echo 'the old lock has its token'
kill $!
wait

/bin/kernels.test -test.v -test.run '^TestKernels$'
poweroff -f
END
chmod +x "$work/root/init"
(cd "$work/root" && find . | cpio --quiet --create --format=newc --owner=0:0) >"$work/initramfs"

# With -icount, time in the guest follows its instructions, however slow or busy the host is.
"${machine[@]}" -accel tcg -icount shift=1,sleep=off -m 1024 -nodefaults -display none -serial stdio -no-reboot \
	-kernel "$kernel" -initrd "$work/initramfs" -append "console=$console quiet panic=-1" </dev/null | tee "$work/log"
grep -q '^the old lock has its token' "$work/log" && grep -q '^PASS' "$work/log" && ! grep -q 'this needs' "$work/log"
