#!/usr/bin/env bash
# Begins a version: "make set-version VERSION=1.2.3". It replaces the changelog's section, where everything
# else reads the version, and replaces the old number in the files that have to repeat it.
set -euo pipefail
cd "$(dirname "$0")/.."

# In these files, the number stands only for the version of this tree.
readonly files=(
	deploy/helm/raftlock/Chart.yaml sdk/java/pom.xml sdk/java/README.md sdk/node/package.json sdk/node/package-lock.json sdk/node/README.md
	sdk/python/pyproject.toml docs/{install-other,kubernetes,kubernetes-sidecar,status,tutorial,upgrade}.md
	tests/kubernetes/{nodes,page}_test.go
)

old=$(awk '/^## / { print $2; exit }' CHANGELOG.md) new=${1:-}
if [[ ! $new =~ ^((0|[1-9][0-9]*)\.){2}(0|[1-9][0-9]*)$ ]] || printf '%s\n' "$new" "$old" | sort --version-sort --check=quiet; then
	echo "the version \"$new\" must be three numbers, and higher than $old: make set-version VERSION=1.2.3" >&2
	exit 2
fi

if grep -qx 'Not released yet.' CHANGELOG.md; then
	sed -i "0,/^## .*/s//## $new/" CHANGELOG.md # the old version is only renamed
else
	sed -i '/^## /,$d' CHANGELOG.md
	printf '## %s\n\nNot released yet.\n\n### Upgrade from %s\n\n### Roll back to %s\n' "$new" "$old" "$old" >>CHANGELOG.md
fi
for file in "${files[@]}"; do
	case $file in
	*.json | *.xml | *.toml) lines=1,10 ;; # further down, a dependency may have the same number
	*) lines='1,$' ;;
	esac
	sed -i "${lines}s/\b${old//./\\.}\b/$new/g" "$file"
done
echo "The version is now $new."
