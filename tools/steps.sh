#!/usr/bin/env bash
# Runs the steps of tests/steps.sh that belong to a set, and reports each one's result and time. Every step
# runs, whichever fails.
#
#   tools/steps.sh ci|release              all steps of the set
#   tools/steps.sh ci|release STEP...      only these
#   tools/steps.sh ci|release --from STEP  this one, and all after it
#
# If this host lacks what a step needs, the report says so. That fails the set ci, but not release.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

usage() {
	echo "$1" >&2
	exit 2
}

readonly set=${1:-}
[[ $set == ci || $set == release ]] || usage "there is no set \"$set\": choose ci or release"
shift

names=()
declare -A limits needs when
step() {
	[[ $1 == "$set" ]] || return 0
	names+=("$2")
	limits[$2]=$3 needs[$2]=${4//[,-]/ } when[$2]=$5
}
eval "$(grep '^step ' tests/steps.sh)"

from=''
if [[ ${1:-} == --from && $# == 2 ]]; then from=$2 && shift; fi
for name; do
	[[ -n $name && -v limits[$name] ]] || usage "there is no step \"$name\": choose among ${names[*]}"
done
if [[ -n $from ]]; then
	while [[ ${names[0]} != "$from" ]]; do names=("${names[@]:1}"); done
elif (($# > 0)); then
	names=("$@")
fi

logs=$PWD/.bin/$set-steps
mkdir -p "$logs" || exit

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# A step goes on after a command has failed, and fails at its end.
# shellcheck disable=SC2016 # the step's own shell expands it
readonly body='step() { :; }; source tests/steps.sh; failed=0; trap failed=1 ERR; "$0"; exit $failed'

# run NAME sets result. A step is a job of its own, so that Ctrl-C and its time limit end all its processes.
# One package's tests get half of that limit. A limit is about three times the step's usual time, so Go names a
# test that hangs, and prints its stacks, before the step is killed.
run() {
	local why status log tee left_out=$logs/$1.left-out
	# shellcheck disable=SC2086 # a list of checks
	why=$(tools/host.sh ${needs[$1]} 2>&1)
	case $? in
	0) ;;
	64) result="FAILED: $why" && return ;;
	*) result="NOT RUN: ${why%%$'\n'*}" && return ;;
	esac
	rm -f "$left_out"
	exec {log}> >(tee -i "$logs/$1.log")
	tee=$!
	set -m
	TEST_TIMEOUT=$((limits[$1] * 30))s RAFTLOCK_LEFT_OUT=$left_out timeout --kill-after=30s "${limits[$1]}m" bash -Eo pipefail -c "$body" "${set}_$1" </dev/null >&"$log" 2>&1 {log}>&- &
	job=$!
	set +m
	exec {log}>&-
	wait "$job"
	status=$?
	job=''
	# The report needs the whole log. The wait has a limit, because a daemon that the step started may keep the pipe open.
	for _ in {1..100}; do
		kill -0 "$tee" 2>/dev/null || break
		sleep 0.1
	done
	case $status in
	0) result=ok ;;
	124) result="FAILED: out of time, see ${logs#"$PWD"/}/$1.log" ;;
	*) result="FAILED: see ${logs#"$PWD"/}/$1.log" ;;
	esac
	((status == 0)) || failed+=("$1")
	if ((status == 0)) && [[ -s $left_out ]]; then
		result="NOT RUN in part: this host lacks $(LC_ALL=C sort -u "$left_out" | paste -s -d ,)"
	fi
}

report=() failed=() job='' status=0

# A CI service may keep only the end of the output, so the report repeats what failed.
print_report() {
	local name
	for name in "${failed[@]}"; do
		printf '\n==> from the log of %s\n' "$name"
		{
			grep -a -m3 -E 'seed [0-9]+(: |, after )' "$logs/$name.log" # with -v, a simulation says why long before FAIL
			grep -a -m3 '^FAIL.' "$logs/$name.log"
			grep -a -m3 -A10 -E '^(--- FAIL|panic: |fatal error: |goleak: )' "$logs/$name.log" | grep -av '^ok  '
			sed -n '/^Fatal Python error: /,${/ in test_/{p;q}}' "$logs/$name.log"
			sed -n '/^WARNING: DATA RACE/,${/^Goroutine /q;p}' "$logs/$name.log" # the stacks of both accesses
			tail -n 4 "$logs/$name.log"
		} | cut -c1-240
	done
	printf '%s\n' '' "${report[@]}" "$(printf '%-13s %6s' 'all steps' "$(minutes $SECONDS)")"
}

interrupted() {
	[[ -z $job ]] || { kill "$job" && wait "$job"; }
	print_report
	[[ $set != release ]] || echo "Interrupted. To go on: make release-check FROM=$name"
	exit 130
}
trap interrupted HUP INT TERM

printf '%s, %s cores\n' "$(go version)" "$(nproc)"
for name in "${names[@]}"; do
	printf '\n==> %s: %s\n' "$name" "${when[$name]}"
	began=$SECONDS
	run "$name"
	report+=("$(printf '%-13s %6s  %s' "$name" "$(minutes $((SECONDS - began)))" "$result")")
	printf '==> %s\n' "${report[-1]}"
	case $set:$result in
	*:ok | release:NOT*) ;;
	*) status=1 ;;
	esac
done
print_report
exit $status
