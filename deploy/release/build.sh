#!/usr/bin/env bash
# Builds the files of a release. "make release" and "make packages" call it:
#
#   deploy/release/build.sh VERSION FOLDER [PART...]
#
# The parts are packages (.deb and .rpm), archives, images, sboms, python, node, java, wheels and npm;
# without any, all of them are built. ARCHITECTURES says for which CPUs ("amd64 arm64"), and SYSTEMS
# for which systems ("linux darwin windows"). Windows gets only an archive with the CLI.
#
# The same commit gives the same bytes, on any host with the same Go. So all files get the
# time SOURCE_DATE_EPOCH (in seconds since 1970; default: that of the commit, or now without git).
set -euo pipefail
cd "$(dirname "$0")/../.."

version=$1
mkdir -p "$2"
dist=$(realpath "$2")
shift 2
parts=("$@")
((${#parts[@]} > 0)) || parts=(packages archives images sboms python node java wheels npm)
read -ra architectures <<<"${ARCHITECTURES:-amd64 arm64}"
read -ra systems <<<"${SYSTEMS:-linux darwin windows}"

go=${GO:-go}
host=$("$go" env GOHOSTARCH)
export CGO_ENABLED=0 LC_ALL=C TZ=UTC
umask 022
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
# What Go itself writes about the commit depends on the tags that a clone has.
export GOFLAGS="${GOFLAGS:-} -buildvcs=false"
commit=$(git rev-parse --verify HEAD 2>/dev/null || true)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# tool NAME ARGUMENT...: a program that tools/release/go.mod names.
tool() { "$go" tool -modfile=tools/release/go.mod "$@"; }

# program SYSTEM ARCHITECTURE PACKAGE FILE
program() {
	local stamp=github.com/raftlock/raftlock/cmd/internal/version
	GOOS=$1 GOARCH=$2 "$go" build -trimpath -ldflags="-s -w -X $stamp.release=$version -X $stamp.commit=$commit" -o "$4" "$3"
}

# programs SYSTEM ARCHITECTURE: both programs, once.
programs() {
	[[ ! -d $work/$1_$2 ]] || return 0
	program "$1" "$2" ./cmd/sidecar "$work/$1_$2/raftlock-sidecar"
	program "$1" "$2" ./cmd/raftlock "$work/$1_$2/raftlock"
}

# Every file with a program in it has these two.
licenses=(LICENSE "$work/THIRD_PARTY_NOTICES")
deploy/release/notices.sh linux "${systems[@]}" >"$work/THIRD_PARTY_NOTICES"

# What is installed on a host, with this host's programs: they write the completions.
tree=$work/tree
programs linux "$host"
BIN=$work/linux_$host DESTDIR=$tree deploy/install.sh
install -m 0644 LICENSE "$tree/usr/share/doc/raftlock/copyright"
install -m 0644 "$work/THIRD_PARTY_NOTICES" "$tree/usr/share/doc/raftlock/"

# What changed in this version, as "apt changelog" wants it.
{
	printf 'raftlock (%s) stable; urgency=medium\n' "$version"
	awk '/^## / { sections++; next } sections == 1' CHANGELOG.md | sed 's/\[\([^]]*\)\]([^)]*)/\1/g; s/^./  &/'
	printf ' -- The RaftLock authors <authors@raftlock.invalid>  %s\n' "$(date --rfc-email --date="@$SOURCE_DATE_EPOCH")"
} | gzip -9n >"$work/changelog.gz"

# same FOLDER: give its files the same modes and times on every host.
same() {
	chmod -R u=rwX,go=rX "$1"
	find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

# pack FILE FOLDER [PATH...]: a .tar.gz of a directory in $work, or of these paths in it.
pack() {
	local paths=("${@:3}")
	same "$work/$2"
	tar --create --directory="$work" --format=ustar --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=rX "${paths[@]:-$2}" | gzip -9n >"$1"
}

packages() {
	local architecture kind
	for architecture in "${architectures[@]}"; do
		programs linux "$architecture"
		cp "$work/linux_$architecture"/* "$tree/usr/bin/"
		same "$tree"
		for kind in deb rpm; do
			ARCH=$architecture VERSION=$version TREE=$tree CHANGES=$work/changelog.gz tool nfpm package --config deploy/release/nfpm.yaml --packager "$kind" --target "$dist/"
		done
	done
}

# archive SYSTEM ARCHITECTURE: programs, completions, man pages and check.sh, for hosts without packages.
archive() {
	local name=raftlock_${version}_$1_$2
	mkdir -p "$work/$name"
	cp "${licenses[@]}" CHANGELOG.md "$work/$name/"
	if [[ $1 == windows ]]; then
		program "$1" "$2" ./cmd/raftlock "$work/$name/raftlock.exe"
		same "$work/$name"
		rm -f "$dist/$name.zip"
		(cd "$work" && python3 -m zipfile --create "$dist/$name.zip" "$name")
		return
	fi
	mkdir -p "$work/$name"/{completions,man/man1}
	cp "$tree/usr/share/bash-completion/completions/raftlock" "$work/$name/completions/raftlock.bash"
	cp "$tree/usr/share/zsh/site-functions/_raftlock" "$tree/usr/share/fish/vendor_completions.d/raftlock.fish" "$work/$name/completions/"
	cp "$tree/usr/share/man/man1/raftlock.1.gz" "$work/$name/man/man1/"
	cp -r "$tree/usr/share/man/man8" "$work/$name/man/"
	cp examples/check/check.sh "$work/$name/"
	programs "$1" "$2"
	cp "$work/$1_$2"/* "$work/$name/"
	pack "$dist/$name.tar.gz" "$name"
}

archives() {
	local system architecture
	for system in "${systems[@]}"; do
		for architecture in "${architectures[@]}"; do archive "$system" "$architecture"; done
	done
}

# image ARCHITECTURE: what deploy/docker/Dockerfile makes, as a file for "docker load".
image() {
	local root=$work/image_$1 layer config
	programs linux "$1"
	mkdir -p "$root"/{usr/bin,usr/share/doc/raftlock,run/raftlock,var/lib/raftlock} "$root.files"
	cp "$work/linux_$1"/* "$root/usr/bin/"
	cp "${licenses[@]}" "$root/usr/share/doc/raftlock/"
	same "$root"
	local add=(tar --directory="$root" --format=ustar --sort=name --numeric-owner --no-recursion --file="$root.files/layer.tar")
	"${add[@]}" --create --owner=0 --group=0 --mode=0755 usr usr/bin usr/bin/raftlock usr/bin/raftlock-sidecar run var var/lib
	"${add[@]}" --append --owner=0 --group=0 --recursion usr/share
	"${add[@]}" --append --owner=65532 --group=65532 --mode=0750 run/raftlock
	"${add[@]}" --append --owner=65532 --group=65532 --mode=0700 var/lib/raftlock
	layer=$(sha256sum <"$root.files/layer.tar" | cut -d' ' -f1)
	printf '{"architecture":"%s","os":"linux","created":"%s","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
		"$1" "$(date --date="@$SOURCE_DATE_EPOCH" +%FT%TZ)" "$(<deploy/docker/image.json)" "$layer" >"$root.files/config.json"
	config=$(sha256sum <"$root.files/config.json" | cut -d' ' -f1)
	mv "$root.files/config.json" "$root.files/$config.json"
	printf '[{"Config":"%s.json","RepoTags":["raftlock:%s"],"Layers":["layer.tar.gz"]}]' "$config" "$version" >"$root.files/manifest.json"
	gzip -9n "$root.files/layer.tar" # not the whole archive: skopeo would not read it
	same "$root.files"
	tar --create --file="$dist/raftlock_${version}_image_$1.tar" --directory="$root.files" --format=ustar \
		--owner=0 --group=0 --numeric-owner --mode=0644 manifest.json "$config.json" layer.tar.gz
}

images() {
	local architecture
	for architecture in "${architectures[@]}"; do image "$architecture"; done
}

# The Go modules in each program. They are the same for all architectures.
sboms() {
	local name
	for name in raftlock raftlock-sidecar; do
		tool cyclonedx-gomod bin -json -std -noserial -notimestamp -version "v$version" -output "$dist/${name}_$version.cdx.json" "$work/linux_$host/$name"
	done
}

# The client for Python has its version in its pyproject.toml.
python() {
	(cd sdk/python && "${HATCHLING:-hatchling}" build --directory "$dist")
}

# The client for Node.js has its version in its package.json.
node() {
	(cd sdk/node && command npm pack --loglevel=warn --pack-destination "$dist")
}

# The client for Java has its version in its pom.xml. A copy is built, because target/ may have old classes.
java() {
	mkdir -p "$work/sdk/java"
	cp -r sdk/java/{pom.xml,src} "$work/sdk/java/"
	mvn --batch-mode --quiet ${MAVEN_REPOSITORY:+"-Dmaven.repo.local=$MAVEN_REPOSITORY"} --file "$work/sdk/java" \
		-Dmaven.test.skip -Dmaven.javadoc.skip -Dmaven.source.skip package
	cp "$work"/sdk/java/target/raftlock-*.jar "$dist/"
}

# The programs for pip: one wheel for each platform.
wheels() {
	local system architecture
	for system in "${systems[@]}"; do
		[[ $system != windows ]] || continue
		for architecture in "${architectures[@]}"; do
			programs "$system" "$architecture"
			python3 deploy/release/pack_wheel.py "$version" "$system" "$architecture" "$work/${system}_$architecture" "$dist" "${licenses[@]}"
		done
	done
}

# The programs for npm: one package for all platforms.
npm() {
	local system architecture files
	cp -r deploy/release/npm "$work/package"
	cp "${licenses[@]}" "$work/package/"
	cp "$work/package"/{raftlock,raftlock-sidecar}
	sed -i "s/VERSION/$version/" "$work/package/package.json"
	for system in "${systems[@]}"; do
		[[ $system != windows ]] || continue
		for architecture in "${architectures[@]}"; do
			programs "$system" "$architecture"
			cp -r "$work/${system}_$architecture" "$work/package/"
		done
	done
	# npm's registry refuses an archive with entries for directories.
	mapfile -t files < <(cd "$work" && find package -type f | sort)
	pack "$dist/raftlock-bin-$version.tgz" package "${files[@]}"
}

for part in "${parts[@]}"; do
	echo "building: $part"
	"$part"
done
(cd "$dist" && rm -f SHA256SUMS && sha256sum -- * >"$work/sums" && mv "$work/sums" SHA256SUMS)
