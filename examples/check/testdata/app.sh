#!/usr/bin/env bash
# The applications that the tests check. Each reads a number, works for WORK seconds, and writes the number plus STEP.
# The first argument names the application. The others come from the environment.
set -euo pipefail
: "${LOCK:?}" "${TABLE:?}" "${WORK:?}"

sql() { psql -XqAt --set ON_ERROR_STOP=1 "$@"; }
get() { sql -c "SELECT n FROM $TABLE WHERE id = 1"; }
put() { sleep "$WORK" && sql -c "UPDATE $TABLE SET n = $1 + ${STEP:-1} WHERE id = 1"; }

# locked STEP [ARGUMENT]: runs a step under the lock, with the flags in FLAGS.
locked() {
	local flags
	read -ra flags <<<"${FLAGS:-}"
	raftlock run "${flags[@]}" "$LOCK" -- "$0" "$@"
}

# Takes a plain lock, so that no child process can keep it.
acquire() { plain_token=$(raftlock acquire "$LOCK" --wait 1m); }
release() { raftlock release "$LOCK" --token "$plain_token" >/dev/null; }

# shellcheck disable=SC2016 # psql's shell expands it
release_command='raftlock release "$LOCK" --token "$plain_token"'

# checked_transaction LINE...: writes under the lock, fires the deferred triggers as Django does, and ends with these lines.
checked_transaction() {
	acquire
	export plain_token
	printf '%s\n' 'BEGIN;' 'SET CONSTRAINTS ALL IMMEDIATE;' "UPDATE $TABLE SET n = $(get) + 1 WHERE id = 1;" \
		'SET CONSTRAINTS ALL DEFERRED;' 'SET CONSTRAINTS ALL IMMEDIATE;' "$@" | sql
}

await_second_call() { until (($(wc -l <"$HOME/calls") > 1)); do sleep 0.2; done; }

case $1 in
# Steps
get) get ;;
put) put "$2" ;;
add) put "$(get)" ;;
add-slowly) sql -c "UPDATE $TABLE SET n = n" && put "$(get)" ;;
add-if-zero) (($(get))) || put 0 ;;
take-one) sql -c "UPDATE $TABLE SET n = n - 1 WHERE id = 1" ;;
take-if-left) (($(get) < 1)) || "$0" take-one ;;
add-and-insert)
	"$0" add &
	await_second_call
	sql -c "INSERT INTO $TABLE VALUES (2, 0)"
	wait
	;;
add-and-cancel) # only the first caller cancels, as if its commit had timed out
	mkdir "$HOME/first" || exec "$0" add
	"$0" add &
	await_second_call
	sql -c "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
	wait
	;;
add-fenced)
	sql --set lock="$LOCK" --set token="$RAFTLOCK_TOKEN" <<-END
		BEGIN;
		SELECT raftlock_fence(:'lock', :'token');
		SELECT n FROM $TABLE WHERE id = 1 \\gset
		\\! sleep $WORK
		UPDATE $TABLE SET n = :n + 1 WHERE id = 1;
		COMMIT;
	END
	;;

# Correct applications
correct) locked add ;;
fenced) locked add-fenced ;;
two-commits) locked add-slowly ;;
once) locked add-if-zero ;;
answers-first) locked add & ;;
awaits-its-task)
	acquire
	"$0" add &
	wait $!
	release
	;;
two-transactions) echo >>"$HOME/calls" && locked add-and-insert ;;
impatient) echo >>"$HOME/calls" && locked add-and-cancel ;;
one-worker) flock "$HOME/worker" "$0" correct ;;
sells) locked take-if-left ;;
checks-constraints) checked_transaction "COMMIT;" "\\! $release_command" ;;

# Faulty applications
oversells) (($(get) < 1)) || locked take-one ;;
checks-constraints-and-commits-late) checked_transaction "\\! $release_command" "COMMIT;" ;;
reads-early) locked put "$(get)" ;;
once-reads-early) (($(get))) || locked add ;;
releases-early)
	acquire
	"$0" add &
	release
	;;
writes-again-later)
	locked add
	(sleep "$WORK" && sql -c "UPDATE $TABLE SET n = n") &
	;;
other-lock) LOCK=$LOCK/other locked add ;;
goes-on-without) FLAGS='--wait 1s' locked add || "$0" add ;;
locks-twice) locked put "$(locked get)" ;;
*) echo "there is no application $1" >&2 && exit 64 ;;
esac
