#!/usr/bin/env bash
# A throw-away Kubernetes. Its machines are a control plane, which runs no pods, and the nodes. Each
# lives in namespaces of its own (network, mount, PID, cgroup, UTS, IPC). The cluster has no route
# out, pulls nothing, and changes no setting of the host.
#
#   cluster.sh check                   say what this host lacks, and fail if it lacks something
#   cluster.sh up    STATE             start node1 to node3, with their files in the new directory STATE
#   cluster.sh run   STATE COMMAND...  run a command in the control plane's network, with KUBECONFIG set
#   cluster.sh load  STATE FILE        give every node an image that image.sh or "docker save" wrote
#   cluster.sh crash STATE NODE...     cut the power of nodes: they fall silent, and keep their disks
#   cluster.sh boot  STATE NODE...     start nodes that are off, or new ones up to node9
#   cluster.sh down  STATE             end the cluster and delete STATE
#
# The programs of install.sh must be in PATH. STATE must be short, because it holds sockets, and
# not below /run or /var. Logs are in STATE/machines/*/log.
#
# Every node can mount a volume of the default class, "movable", without attaching it first. A volume
# of the class "local" is on one node's disk. Nothing enforces a NetworkPolicy.
set -euo pipefail
shopt -s nullglob

# Node N has the address 10.87.0.N, and its pods are in 10.88.N.0/24.
readonly self=$(realpath "$0") control_ip=10.87.0.254
readonly movable_volumes=180 local_volumes=15 # none is used twice
readonly controllers=(cpu cpuacct cpuset memory devices freezer blkio pids name=systemd)

die() { echo "cluster.sh: $*" >&2 && exit 1; }

# await COMMAND...: repeats the command until it succeeds, for at most three minutes.
await() {
	local end=$((SECONDS + 180))
	until "$@" >/dev/null 2>&1; do
		((SECONDS < end)) || die "gave up waiting for: $*"
		sleep 0.3
	done
}

check() {
	local c
	((EUID == 0)) || die 'a cluster needs root'
	for c in "${controllers[@]}"; do
		[[ -w /sys/fs/cgroup/${c#name=}/tasks ]] || die "a cluster needs cgroups v1, with the hierarchy ${c#name=}"
	done
	for c in ip nft nsenter openssl unshare; do hash "$c" 2>/dev/null || die "a cluster needs the program $c"; done
	unshare --net --mount --pid --cgroup --fork sh -c 'ip link add node type veth && nft add table ip test' 2>/dev/null ||
		die 'a cluster needs the right to create namespaces, and a kernel with veth and nftables'
}

# Prints the pid of a machine's first process. Its namespace is compared, because pids are reused.
first_pid() {
	local file=$machines/$1/pid pid namespace
	[[ -f $file ]] && read -r pid namespace <"$file" &&
		[[ $(readlink "/proc/$pid/ns/pid") == "$namespace" ]] && echo "$pid"
}

is_on() { first_pid "$1" >/dev/null; }

# enter MACHINE [NSENTER_FLAG...] COMMAND...: runs a command in the machine's network.
enter() {
	local pid
	pid=$(first_pid "$1") || die "the machine $1 does not run in $state"
	nsenter --target "$pid" --net "${@:2}"
}

run() { KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/cache enter control "$@"; }

# containerd names mounts by the node's paths, so its client runs there too.
ctr() { enter "$1" --mount --pid ctr --namespace k8s.io "${@:2}"; }

# Gives a node the images that it has not got yet, in the order in which they were loaded.
import_images() {
	local image
	for image in "$state"/images/*; do
		grep -qsxF "$image" "$machines/$1/imported" && continue
		ctr "$1" images import - <"$image" >/dev/null
		echo "$image" >>"$machines/$1/imported"
	done
}

load() {
	local node
	cat "$1" >"$state/incoming"
	mv "$state/incoming" "$state/images/$(date +%s%N).tar" # a booting node must not see half of it
	for node in node{1..9}; do
		if is_on "$node"; then import_images "$node"; fi
	done
}

configure() {
	local token
	cd "$state"
	# One certificate and one token serve everything, because only this host's root can connect.
	# Pods reach the API server at the first address of the Services.
	openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /O=system:masters/CN=admin \
		-addext "subjectAltName=IP:$control_ip,IP:10.96.0.1" -keyout tls.key -out tls.crt 2>/dev/null
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	cat >kubeconfig <<-EOF
		{"apiVersion": "v1", "kind": "Config", "current-context": "throw-away",
		 "clusters": [{"name": "throw-away", "cluster": {"server": "https://$control_ip:6443", "certificate-authority": "$state/tls.crt"}}],
		 "users": [{"name": "admin", "user": {"token": "$token"}}],
		 "contexts": [{"name": "throw-away", "context": {"cluster": "throw-away", "user": "admin"}}]}
	EOF
	chmod 600 kubeconfig
	# Without CAP_SYS_RESOURCE no OOM score can be lowered, so neither containerd nor kubelet tries.
	cat >containerd.toml <<-EOF
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "pause:local"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = {bin_dir = "$(dirname "$(command -v host-local)")", conf_dir = "/run/cni/conf"}
	EOF
	cat >kubelet.json <<-EOF
		{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		 "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
		 "authentication": {"webhook": {"enabled": false}, "x509": {"clientCAFile": "$state/tls.crt"}},
		 "authorization": {"mode": "AlwaysAllow"},
		 "cgroupDriver": "cgroupfs", "failCgroupV1": false, "failSwapOn": false,
		 "protectKernelDefaults": true, "oomScoreAdj": 0, "maxOpenFiles": $(ulimit -Hn), "maxPods": 250,
		 "makeIPTablesUtilChains": false, "volumePluginDir": "/var/lib/kubelet/volume-plugins",
		 "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100,
		 "clusterDNS": ["$control_ip"], "clusterDomain": "cluster.local", "resolvConf": ""}
	EOF
	# As in most clusters, answers are cached for 30 s, also those that say that a name does not exist.
	cat >Corefile <<-EOF
		cluster.local:53 in-addr.arpa:53 {
		  bind $control_ip
		  errors
		  kubernetes cluster.local in-addr.arpa {
		    kubeconfig $state/kubeconfig throw-away
		    pods insecure
		    ttl 30
		  }
		  cache 30
		}
		.:53 {
		  bind $control_ip
		  template ANY ANY {
		    rcode NXDOMAIN
		  }
		}
	EOF
}

# Replaces, in a machine's mount namespace, everything through which Kubernetes would change the host.
isolate() {
	local c setting
	mount -t tmpfs -o mode=755 run /run
	mount --bind "$HOME/var/lib" /var/lib
	mount --bind "$HOME/var/log" /var/log
	mount --bind /dev/null /dev/kmsg
	mount -t sysfs sysfs /sys
	mount -o remount,bind,ro /sys
	mount -t tmpfs -o mode=755 cgroups /sys/fs/cgroup
	for c in "${controllers[@]}"; do
		mkdir "/sys/fs/cgroup/${c#name=}"
		mount -t cgroup -o "${c/name=/none,name=}" cgroup "/sys/fs/cgroup/${c#name=}"
	done
	# kubelet wants these settings, which hold for the whole host. It is shown plain files instead.
	mount --bind /proc/sys/net /proc/sys/net
	mount --rbind /proc/sys /proc/sys
	mount -o remount,bind,ro /proc/sys
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		c=$HOME/sysctl/$(basename "${setting%=*}")
		echo "${setting#*=}" >"$c"
		mount --bind "$c" "/proc/sys/${setting%=*}"
	done
	# A node reports 32 CPUs, so that several installations fit with their CPU requests unchanged.
	mount -t tmpfs cpus /sys/devices/system
	mkdir -p /sys/devices/system/cpu/cpu{0..31}
	echo 0-31 >/sys/devices/system/cpu/online
	mount --make-rshared /
}

start() { "$@" >>"$HOME/log/$1.log" 2>&1 & }

start_control_plane() {
	ip link add control up type veth peer name nowhere
	ip link set nowhere up
	ip address add $control_ip/32 dev control
	# All traffic between nodes passes here. Without these routes, an ICMP error would report a dead node at once.
	ip route add blackhole 10.87.0.0/24
	ip route add blackhole 10.88.0.0/16
	start etcd --data-dir /run/etcd
	# This etcd is too old to keep the watch cache fresh. Without a default route, addresses must be given.
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --watch-cache=false \
		--advertise-address $control_ip --bind-address $control_ip --service-cluster-ip-range 10.96.0.0/16 \
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens.csv --authorization-mode RBAC \
		--kubelet-client-certificate tls.crt --kubelet-client-key tls.key --kubelet-preferred-address-types InternalIP \
		--service-account-key-file tls.key --service-account-signing-key-file tls.key --service-account-issuer https://$control_ip:6443 \
		--feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true
	await kubectl get --raw /readyz
	start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
		--service-account-private-key-file tls.key --root-ca-file tls.crt --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins
	start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
	start coredns -conf Corefile
}

start_node() {
	local number=${1#node}
	await ip route get $control_ip # see connect
	install -D -m 644 /dev/stdin /run/cni/conf/pods.conflist <<-EOF
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
		 "ipam": {"type": "host-local", "subnet": "10.88.$number.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
	EOF
	start containerd --config containerd.toml
	await command ctr version
	start kubelet --config kubelet.json --kubeconfig "$KUBECONFIG" --node-ip "10.87.0.$number"
	# With the zeros it leaves the settings of connection tracking alone.
	start kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --cluster-cidr 10.88.0.0/16 --oom-score-adj 0 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# A machine's first process. When it ends, the kernel ends all others. HOME is the machine's directory.
machine() {
	(($$ == 1)) || die 'only "up" and "boot" may start a machine'
	hostname "$1"
	ip link set lo up
	echo 1 >/proc/sys/net/ipv4/ip_forward
	isolate
	cd "$state"
	export KUBECONFIG=$state/kubeconfig
	if [[ $1 == control ]]; then start_control_plane; else start_node "$1"; fi
	touch "$HOME/started"
	while :; do
		sleep 3600 &
		wait $!
	done
}

# volume NAME CLASS PATH NODES: prints a volume. Kubernetes applies fsGroup to the type "local" as to a
# cloud's disks, but not to hostPath.
volume() {
	echo '{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "'"$1"'"}, "spec": {
		"capacity": {"storage": "2Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "'"$2"'",
		"local": {"path": "'"$3"'"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
		{"matchExpressions": [{"key": "kubernetes.io/hostname", '"$4"'}]}]}}}}'
}

# Prints the storage classes and the movable volumes.
cluster_storage() {
	local class i
	for class in movable=true local=false; do
		echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
			"metadata": {"name": "'${class%=*}'", "annotations": {"storageclass.kubernetes.io/is-default-class": "'${class#*=}'"}},
			"volumeBindingMode": "WaitForFirstConsumer"}'
	done
	for ((i = 0; i < movable_volumes; i++)); do
		mkdir -p "$state/volumes/v$i"
		volume "v$i" movable "$state/volumes/v$i" '"operator": "Exists"'
	done
}

# Prints the local volumes of a node.
node_storage() {
	local i
	for ((i = 0; i < local_volumes; i++)); do
		mkdir -p "$machines/$1/var/lib/volumes/v$i"
		volume "$1-v$i" local "/var/lib/volumes/v$i" '"operator": "In", "values": ["'"$1"'"]'
	done
}

# kubelet removes the cgroups that it takes for leftovers. So each machine gets children of the
# caller's cgroups, and sees only those.
make_cgroups() {
	local c own dir
	for c in "${controllers[@]}"; do
		own=$(awk -F: -v c="$c" '$2 ~ "(^|,)" c "(,|$)" { print $3 }' /proc/self/cgroup)
		dir=/sys/fs/cgroup/${c#name=}${own%/}/raftlock-kubernetes-$$-$1
		mkdir -p "$dir"
		echo "$dir" >>"$machines/$1/cgroups"
		case $c in
		cpuset) cat "$dir/../cpuset.cpus" >"$dir/cpuset.cpus" && cat "$dir/../cpuset.mems" >"$dir/cpuset.mems" ;;
		cpu) echo 4096 >"$dir/cpu.shares" ;; # by default a whole machine would weigh as much as one thread
		esac
	done
}

switch_on() {
	local home=$machines/$1 dir pid
	mkdir -p "$home"/{log,sysctl,var/lib,var/log}
	make_cgroups "$1"
	(
		while read -r dir; do echo $BASHPID >"$dir/cgroup.procs"; done <"$home/cgroups"
		exec setsid env -i PATH="$PATH" HOME="$home" \
			unshare --net --mount --pid --cgroup --uts --ipc --fork --kill-child --mount-proc --propagation private "$self" machine "$state" "$1"
	) >>"$home/log/machine.log" 2>&1 </dev/null &
	await grep . "/proc/$!/task/$!/children"
	read -r pid _ <"/proc/$!/task/$!/children" || true # the file has no newline
	echo "$pid $(readlink "/proc/$pid/ns/pid")" >"$home/pid"
}

switch_off() {
	local home=$machines/$1 pid dir
	[[ -f $home/cgroups ]] || return 0
	if pid=$(first_pid "$1"); then
		kill -KILL "$pid"
		await test ! -e "/proc/$pid/ns/pid"
	fi
	while read -r dir; do
		[[ ! -d $dir ]] || await find "$dir" -depth -type d -delete
	done <"$home/cgroups"
	rm -f "$home/cgroups" "$home/pid" "$home/started"
}

# Lays a cable from the control plane to a node.
connect() {
	local number=${1#node}
	enter control ip -batch - <<-EOF
		link add $1 up type veth peer name eth0 netns $(first_pid "$1")
		address add $control_ip peer 10.87.0.$number dev $1
		route add 10.88.$number.0/24 via 10.87.0.$number
	EOF
	enter "$1" ip -batch - <<-EOF
		link set eth0 up
		address add 10.87.0.$number peer $control_ip dev eth0
		route add default via $control_ip
	EOF
}

# Kubernetes lifts its taints a little after a node has become Ready.
takes_pods() {
	local found
	found=$(run kubectl get node "$1" -o jsonpath='{.status.conditions[?(@.type=="Ready")].status} {.spec.taints}') &&
		[[ $found == True* && ! $found =~ not-ready|unreachable ]]
}

boot() {
	local node booted=()
	for node; do
		[[ $node == node[1-9] ]] || die "there is no node $node: use node1 to node9"
		is_on "$node" && continue
		[[ -d $machines/$node ]] || node_storage "$node" | run kubectl create -f - >/dev/null
		switch_on "$node"
		connect "$node"
		booted+=("$node")
	done
	for node in "${booted[@]}"; do
		await test -e "$machines/$node/started"
		import_images "$node"
		await enter "$node" nft list chain ip kube-proxy services
		await takes_pods "$node"
	done
}

# The kernel closes the connections of killed processes. No peer must hear that, so the cables are pulled first.
crash() {
	local node
	for node; do
		[[ $node == node[1-9] ]] || die "there is no node $node: use node1 to node9"
		if is_on "$node"; then enter control ip link delete "$node"; fi
	done
	for node; do switch_off "$node"; done
}

up() {
	check
	hash containerd etcd kube-apiserver kubelet kube-proxy coredns ptp busybox
	mkdir -m 700 "$state"
	mkdir -p "$machines/control" "$state/images"
	(configure)
	switch_on control
	load <("$(dirname "$self")/image.sh" shell pause:local)
	await test -e "$machines/control/started"
	cluster_storage | run kubectl create -f - >/dev/null
	boot node{1..3}
	await run kubectl get serviceaccount default
}

down() {
	local home
	[[ -e $state ]] || return 0
	[[ -d $machines/control ]] || die "$state is not the directory of a cluster"
	for home in "$machines"/*; do switch_off "${home##*/}"; done
	rm -rf "$state"
}

case ${1:-}:$# in
check:1) check ;;
up:2 | down:2 | machine:3 | load:3 | boot:[3-9] | crash:[3-9] | run:[3-9] | run:??*)
	state=$(realpath -m "$2")
	machines=$state/machines
	"$1" "${@:3}"
	;;
*) sed -n 's/^#   //p' "$self" >&2 && exit 64 ;;
esac
