#!/usr/bin/env bash
# A throw-away Kubernetes with one node. It lives in namespaces of its own (network, mount, PID,
# cgroup, UTS, IPC), has no route out, pulls nothing, and changes no setting of the host.
#
#   cluster.sh check                  say what this host lacks, and fail if it lacks something
#   cluster.sh up   STATE             start an empty cluster, with its files in the new directory STATE
#   cluster.sh run  STATE COMMAND...  run a command in the node's network, with KUBECONFIG set
#   cluster.sh load STATE FILE        import an image that image.sh or "docker save" wrote
#   cluster.sh down STATE             end the cluster and delete STATE
#
# The programs of install.sh must be in PATH. STATE must be short, because it holds sockets, and
# not below /run or /var. Logs are in STATE/log.
#
# Nothing enforces a NetworkPolicy.
set -euo pipefail

readonly self=$(realpath "$0") node_ip=10.87.0.1 volumes=150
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

# Prints the pid of the node's first process. Its namespace is compared, because pids are reused.
node_pid() {
	local pid namespace
	[[ -f $state/pid ]] && read -r pid namespace <"$state/pid" &&
		[[ $(readlink "/proc/$pid/ns/pid") == "$namespace" ]] && echo "$pid"
}

run() {
	local pid
	pid=$(node_pid) || die "no cluster runs in $state"
	KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/cache nsenter --target "$pid" --net "$@"
}

# containerd names mounts by the node's paths, so its client runs there too.
ctr() {
	local pid
	pid=$(node_pid) || die "no cluster runs in $state"
	nsenter --target "$pid" --net --mount --pid ctr --namespace k8s.io "$@"
}

load() { ctr images import - <"$1" >/dev/null; }

configure() {
	local token
	cd "$state"
	mkdir -p cni log sysctl var/lib var/log
	# One certificate and one token serve everything, because only this host's root can connect.
	# Pods reach the API server at the first address of the Services.
	openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /O=system:masters/CN=admin \
		-addext "subjectAltName=IP:$node_ip,IP:10.96.0.1" -keyout tls.key -out tls.crt 2>/dev/null
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	cat >kubeconfig <<-EOF
		{"apiVersion": "v1", "kind": "Config", "current-context": "throw-away",
		 "clusters": [{"name": "throw-away", "cluster": {"server": "https://$node_ip:6443", "certificate-authority": "$state/tls.crt"}}],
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
		cni = {bin_dir = "$(dirname "$(command -v host-local)")", conf_dir = "$state/cni"}
	EOF
	cat >cni/pods.conflist <<-EOF
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
		 "ipam": {"type": "host-local", "subnet": "10.88.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}]}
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
		 "clusterDNS": ["$node_ip"], "clusterDomain": "cluster.local", "resolvConf": ""}
	EOF
	# As in most clusters, answers are cached for 30 s, also those that say that a name does not exist.
	cat >Corefile <<-EOF
		cluster.local:53 in-addr.arpa:53 {
		  bind $node_ip
		  errors
		  kubernetes cluster.local in-addr.arpa {
		    kubeconfig $state/kubeconfig throw-away
		    pods insecure
		    ttl 30
		  }
		  cache 30
		}
		.:53 {
		  bind $node_ip
		  template ANY ANY {
		    rcode NXDOMAIN
		  }
		}
	EOF
}

# Replaces, in the node's mount namespace, everything through which Kubernetes would change the host.
isolate() {
	local c setting
	mount -t tmpfs -o mode=755 run /run
	mount --bind "$state/var/lib" /var/lib
	mount --bind "$state/var/log" /var/log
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
		c=$state/sysctl/$(basename "${setting%=*}")
		echo "${setting#*=}" >"$c"
		mount --bind "$c" "/proc/sys/${setting%=*}"
	done
	# The node reports 32 CPUs, so that several installations fit with their CPU requests unchanged.
	mount -t tmpfs cpus /sys/devices/system
	mkdir -p /sys/devices/system/cpu/cpu{0..31}
	echo 0-31 >/sys/devices/system/cpu/online
	mount --make-rshared /
}

# The node's first process. When it ends, the kernel ends all others.
node() {
	(($$ == 1)) || die 'only "up" may start the node'
	hostname node1
	ip link set lo up
	ip link add node up type veth peer name nowhere
	ip link set nowhere up
	ip address add $node_ip/32 dev node
	ip route add 10.96.0.0/16 dev node
	isolate

	cd "$state"
	export KUBECONFIG=$state/kubeconfig
	start() { "$@" >"log/$1.log" 2>&1 & }
	start containerd --config containerd.toml
	start etcd --data-dir /run/etcd
	# This etcd is too old to keep the watch cache fresh. Without a default route, addresses must be given.
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --watch-cache=false \
		--advertise-address $node_ip --bind-address $node_ip --service-cluster-ip-range 10.96.0.0/16 \
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens.csv --authorization-mode RBAC \
		--kubelet-client-certificate tls.crt --kubelet-client-key tls.key --kubelet-preferred-address-types InternalIP \
		--service-account-key-file tls.key --service-account-signing-key-file tls.key --service-account-issuer https://$node_ip:6443 \
		--feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true
	await kubectl get --raw /readyz
	start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
		--service-account-private-key-file tls.key --root-ca-file tls.crt --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins
	start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
	start coredns -conf Corefile
	start kubelet --config kubelet.json --kubeconfig "$KUBECONFIG" --node-ip $node_ip
	# With the zeros it leaves the settings of connection tracking alone.
	start kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --cluster-cidr 10.88.0.0/16 --oom-score-adj 0 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
	touch started
	while :; do
		sleep 3600 &
		wait $!
	done
}

# Prints the volumes. Kubernetes applies fsGroup to the type "local" as to a cloud's disks, but not to hostPath.
storage() {
	local i
	echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
		"metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
		"volumeBindingMode": "WaitForFirstConsumer"}'
	for ((i = 0; i < volumes; i++)); do
		mkdir -p "$state/var/lib/volumes/v$i"
		echo '{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v'$i'"}, "spec": {
			"capacity": {"storage": "2Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local",
			"local": {"path": "/var/lib/volumes/v'$i'"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
			{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node1"]}]}]}}}}'
	done
}

# kubelet removes the cgroups that it takes for leftovers. So the node gets children of the caller's
# cgroups, and sees only those.
make_cgroups() {
	local c own dir
	for c in "${controllers[@]}"; do
		own=$(awk -F: -v c="$c" '$2 ~ "(^|,)" c "(,|$)" { print $3 }' /proc/self/cgroup)
		dir=/sys/fs/cgroup/${c#name=}${own%/}/raftlock-kubernetes-$$
		mkdir -p "$dir"
		echo "$dir" >>"$state/cgroups"
		case $c in
		cpuset) cat "$dir/../cpuset.cpus" >"$dir/cpuset.cpus" && cat "$dir/../cpuset.mems" >"$dir/cpuset.mems" ;;
		cpu) echo 4096 >"$dir/cpu.shares" ;; # by default the whole node would weigh as much as one thread
		esac
	done
}

up() {
	local dir pid
	check
	hash containerd etcd kube-apiserver kubelet kube-proxy coredns ptp busybox
	mkdir -m 700 "$state"
	touch "$state/cgroups"
	(configure)
	make_cgroups
	(
		while read -r dir; do echo $BASHPID >"$dir/cgroup.procs"; done <"$state/cgroups"
		exec setsid env -i PATH="$PATH" HOME="$state" \
			unshare --net --mount --pid --cgroup --uts --ipc --fork --kill-child --mount-proc --propagation private "$self" node "$state"
	) >"$state/log/node.log" 2>&1 </dev/null &
	await grep . "/proc/$!/task/$!/children"
	read -r pid _ <"/proc/$!/task/$!/children" || true # the file has no newline
	echo "$pid $(readlink "/proc/$pid/ns/pid")" >"$state/pid"

	await test -s "$state/log/containerd.log"
	await ctr version
	load <("$(dirname "$self")/image.sh" shell pause:local)
	await test -e "$state/started"
	storage | run kubectl create -f - >/dev/null
	await run kubectl wait --for condition=Ready node/node1 --timeout 10s
	await run kubectl get serviceaccount default
	await run nft list chain ip kube-proxy services
}

down() {
	local pid dir
	[[ -e $state ]] || return 0
	[[ -f $state/cgroups ]] || die "$state is not the directory of a cluster"
	if pid=$(node_pid); then
		kill -KILL "$pid"
		await test ! -e "/proc/$pid/ns/pid"
	fi
	while read -r dir; do
		[[ ! -d $dir ]] || await find "$dir" -depth -type d -delete
	done <"$state/cgroups"
	rm -rf "$state"
}

case ${1:-}:$# in
check:1) check ;;
up:2 | down:2 | node:2 | load:3 | run:[3-9] | run:??*)
	state=$(realpath -m "$2")
	"$1" "${@:3}"
	;;
*) sed -n '5,9s/^# *//p' "$self" >&2 && exit 64 ;;
esac
