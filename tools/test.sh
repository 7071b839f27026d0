#!/usr/bin/env bash
# Runs the tests for "make test" (argument: short) and "make test-all" (argument: all). Every
# part runs, whichever fails. The output ends with what was left out and what failed.
#
# The Makefile sets GO, MAKE, AT_ONCE, TEST_TIMEOUT and SEARCHES, and has built bin/.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

form=$1
logs=$PWD/.bin/test-logs
rm -rf "$logs" && mkdir -p "$logs" || exit

# Random tests draw the same numbers each time, so they fail only for the change at hand.
export RAFTLOCK_SEED=1 RAPID_SEED=1
export RAFTLOCK_PROGRAMS=$PWD/bin RAFTLOCK_LEFT_OUT=$logs/left-out
export RAFTLOCK_PYTHON=$PWD/.bin/python/bin/python
# Since Python 3.12 a fork beside threads prints a warning. The tests fork on purpose.
export PYTHONWARNINGS='ignore:This process:DeprecationWarning'

# "make verify" vets. -count=1, because Go's cache does not know which programs a test starts.
go_flags=(-vet=off -count=1 -timeout "$TEST_TIMEOUT")
# This long test limits a pause in real time, so it runs last, when the CPUs are free.
alone='^TestPlannedRestartsPauseLittle$'
pytest=(-m pytest -rfE -p no:cacheprovider sdk/python/tests)
if [[ $form == short ]]; then
	# These two simulations are long even with -short, which "make race" runs them with.
	go_flags+=(-short -skip "$SEARCHES|^(TestLife|TestFrames)\$")
	pytest+=(-m 'not slow')
else
	go_flags+=(-skip "$SEARCHES|$alone")
fi

# part NAME COMMAND...: runs the command, prints one line for each package, and keeps the rest.
part() {
	local name=$1
	shift
	"$@" 2>&1 </dev/null | tee "$logs/$name.log" | grep --line-buffered -aE '^(ok  |FAIL)	|^[0-9]+ (passed|failed).* in '
	((PIPESTATUS[0] == 0)) || touch "$logs/$name.failed"
}

# python_part NAME TARGET: runs the SDK's tests in the environment that the target creates.
python_part() {
	[[ $RAFTLOCK_PYTHON == none ]] || part "$1" pytest_in "$@"
}

pytest_in() { "$MAKE" "$2" && ".bin/$1/bin/python" "${pytest[@]}"; }

# The Go tests need this environment too, so it comes first.
if ! "$MAKE" --silent python-venv >"$logs/python-venv.log" 2>&1; then
	echo 'Python (make python-venv)' >>"$RAFTLOCK_LEFT_OUT"
	RAFTLOCK_PYTHON=none
fi

# client NAME: builds the client for Node.js or Java. Without its tools, its tests leave themselves out.
client() {
	rm -f ".bin/drivers/$1"
	if "$MAKE" "$1-tools" >"$logs/$1-tools.log" 2>&1; then part "$1" "$MAKE" "$1-driver"; fi
}
# Maven's downloads take too long for the short form.
client node
[[ $form == short ]] || client java

# The simulated packages need much CPU time, but it does not matter when they get it. Most other
# tests wait for real processes. So both run at the same time, and the others go first (nice).
# sim/processes and tests/docs take the longest, so they begin first.
simulated='/raftlock/(fsm|sim|sim/replay)$'
packages=$("$GO" list ./sim/processes ./tests/docs ./...) || exit
mapfile -t virtual < <(grep -E "$simulated" <<<"$packages")
mapfile -t real < <(grep -vE "$simulated" <<<"$packages")

# Parts that run at the same time form a pipeline, because bash makes background jobs ignore Ctrl-C.
exec 3>&1
part simulated nice -n 5 "$GO" test "${go_flags[@]}" "${virtual[@]}" >&3 | {
	if [[ $form == all ]]; then python_part python-oldest python-oldest >&3; fi | python_part python python-venv
	part go "$GO" test "${go_flags[@]}" -p "$AT_ONCE" "${real[@]}"
	part schemas "$GO" -C deploy/schematest test "${go_flags[@]}" ./...
}
[[ $form == short ]] || part alone "$GO" test -vet=off -count=1 -timeout "$TEST_TIMEOUT" -run "$alone" ./sim/processes

# Names each failed test with its package. A package that fails without naming a test is named alone.
failures() {
	local line tests=''
	while IFS= read -r line; do
		case $line in
		'--- FAIL: '*) line=${line#--- FAIL: } tests+=" ${line%% *}" ;;
		FAIL$'\t'*) line=${line#FAIL$'\t'} line=${line%%$'\t'*} && echo "  ${line#github.com/raftlock/raftlock/}$tests" && tests='' ;;
		'FAILED '* | 'ERROR '*) line=${line#* } && echo "  ${line%% - *}" ;;
		esac
	done <"$1"
}

shopt -s nullglob
failed=("$logs"/*.failed)
status=$((${#failed[@]} > 0))
if [[ -n ${CI:-} ]]; then
	# Nobody can open the files of a CI job.
	for mark in "${failed[@]}"; do grep -avE '^(ok  |\?   )	' "${mark%.failed}.log"; done
fi
echo
if [[ -s $RAFTLOCK_LEFT_OUT ]]; then
	missing=$(LC_ALL=C sort -u "$RAFTLOCK_LEFT_OUT")
	echo "Left out: the tests that need ${missing//$'\n'/, }."
	if [[ $form == all && -n ${CI:-} ]]; then
		echo 'FAILED: CI is set, so nothing may be left out.'
		status=1
	fi
fi
for mark in "${failed[@]}"; do
	log=${mark%.failed}.log
	echo "FAILED, with details in ${log#"$PWD"/}:"
	failures "$log"
done
((status != 0)) || echo "The tests passed in $SECONDS s."
exit $status
