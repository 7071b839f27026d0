#!/usr/bin/env bash
# Checks whether a lock protects an application's work. Use it in a test environment only: see README.md.
#
# A deferred trigger makes each commit to the table wait for an advisory lock, the gate, which this script's
# database session holds. While a commit waits there, the script can see who has the application's lock.
# SET CONSTRAINTS can fire a deferred trigger early. So the trigger first defers itself again and again, by
# inserts into a table of the check. Each SET CONSTRAINTS takes one of these steps, and only a commit takes all.
# The gate opens when the script's session ends, so a trigger that is left behind stops nobody.
set -uo pipefail

usage() {
	cat <<'END'
Use this in a test environment only: it runs your work twice, and delays the commits to a table.

Usage: check.sh --lock NAME --table TABLE --count QUERY --work COMMAND [OPTION...]

  --lock NAME        the lock that should protect the work
  --table TABLE      the table that the work writes, as in SQL: reports, shop.reports or '"Report"'
  --count QUERY      a query for a whole number that each run of the work changes by the same amount
  --work COMMAND     a shell command that makes your application do the work once
  --second COMMAND   the command for another instance or writer; both orders are tried, so each runs twice
  --skips            the second caller should skip the work, and exit with 0 or 75
  --timeout SECONDS  how long two callers may take together (default 120)

psql finds the database by PGHOST, PGDATABASE and so on, and raftlock finds the agent by RAFTLOCK_SOCKET.
Exit status: 0 ok, 1 the work is not protected, 2 unsure, 3 the check could not run or a command failed.
END
}

readonly ok=0 failed=1 unsure=2 error=3
readonly read_rule='Read after you have the lock'
readonly finish_rule='Finish before you release the lock'
readonly same_rule='Make every writer take the same lock'
readonly wait_or_skip='Let it wait longer for the lock, or pass --skips if it should skip the work.'

# These times are in milliseconds.
readonly first_delay=3000 # the first commit waits this long after the second caller has come
readonly later_delay=1000 # each further commit waits this long
readonly patience=15000   # the first commit waits at most this long for the second caller to come
readonly quiet=5000       # when all has ended, the check watches for a late write this much longer than the work took

# The check's advisory locks have this first key. The second is 0 for "a check runs", or the gate's number.
readonly key=1380729675
readonly steps=1000 # how often the trigger defers itself

lock='' table='' count='' work='' second='' skips=0 timeout=120
scratch='' session='' gate='' callers=() doubt=''

# A round is one run of both callers. With --second there are two, and each appends one value to these lists.
alone=()        # what the first caller has added to the number
together=()     # what both callers have added
waited=()       # 0 unless the second caller was waiting for the lock when the first one committed
second_wrote=() # 1 if a second holder has committed
round_holds=()  # how often the lock was taken

# Verdicts

stop() {
	echo "ERROR: $1" >&2
	exit $error
}

# fail FINDING RULE...
fail() {
	echo "FAILED: $1"
	shift
	printf 'Possible cause: the work breaks the rule "%s".\n' "$@"
	exit $failed
}

give_up() {
	echo "UNSURE: $1"
	exit $unsure
}

# Keeps the first reason to be unsure. The check goes on, because it may still find a fault.
note_doubt() { doubt=${doubt:-$1}; }

# Arguments

read_arguments() {
	local name
	while (($#)); do
		case $1 in
		-h | --help) usage && exit ;;
		--skips) skips=1 ;;
		--lock | --table | --count | --work | --second | --timeout)
			[[ ${2:-} == *[![:space:]]* ]] || stop "$1 needs a value. See --help."
			printf -v "${1#--}" %s "$2"
			shift
			;;
		*) stop "there is no argument \"$1\". Write --NAME VALUE, with a command or a query in quotes, and see --help." ;;
		esac
		shift
	done
	for name in lock table count work; do
		[[ -n ${!name} ]] || stop "--$name is missing. See --help."
	done
	[[ $timeout =~ ^[1-9][0-9]{0,5}$ ]] || stop "--timeout must be a number of seconds from 1 to 999999, got \"$timeout\"."
	for name in psql raftlock jq; do
		command -v $name >/dev/null || stop "$name is not on the PATH. The check needs psql, raftlock and jq."
	done
}

# The database

run_psql() {
	PGCONNECT_TIMEOUT=${PGCONNECT_TIMEOUT:-10} exec psql --no-psqlrc --no-password --quiet --no-align --tuples-only \
		--field-separator=' ' --set ON_ERROR_STOP=1 --set VERBOSITY=terse "$@"
}

# Descriptor 7 writes to the session, and 8 reads from it. With set -m it has its own process group, so Ctrl-C spares it.
open_session() {
	if ! scratch=$(mktemp -d) || ! mkfifo "$scratch/in" "$scratch/out"; then stop 'cannot create temporary files.'; fi
	set -m
	run_psql --set table="$table" --set key=$key <"$scratch/in" >"$scratch/out" 2>"$scratch/errors" &
	session=$!
	set +m
	exec 7>"$scratch/in" 8<"$scratch/out"
	ask 'cannot connect to the database' "SET client_min_messages = error; SET statement_timeout = 0; SET lock_timeout = '10s'; SELECT 1;"
}

# ask PROBLEM SQL: sets answer to the one line that the statements print, or stops with the problem.
ask() {
	(printf '%s\n' "$2" >&7) 2>/dev/null # if psql has exited, SIGPIPE ends only the subshell
	local part='' deadline=$((SECONDS + 30))
	answer=''
	until read -r -t 1 part <&8; do # some versions of bash run no trap during a read
		answer+=$part # a read can time out in the middle of the line
		kill -0 "$session" 2>/dev/null || stop "$1: $(<"$scratch/errors")"
		((SECONDS < deadline)) || stop "$1: PostgreSQL has not answered for 30 s."
	done
	answer+=$part
}

find_table() {
	ask "cannot find the table $table" "SELECT coalesce((SELECT relkind::text FROM pg_class WHERE oid = to_regclass(:'table')), 'none');"
	[[ $answer != none ]] || stop "there is no table $table. Write its name as in SQL, such as shop.reports or '\"Report\"'."
	[[ $answer == [rp] ]] || stop "$table is not a table. If it is a view, name the table behind it."
	ask "cannot find the table $table" "SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = :'table'::regclass;"
	[[ $answer == t ]] || stop "your role does not own $table, so it could not remove the check's trigger. Set PGUSER to the owner."
}

# Sets number to the result of the user's query.
read_number() {
	number=$(run_psql --command "SET default_transaction_read_only = on; SET statement_timeout = '10s'" --command "$count" \
		2>"$scratch/count" </dev/null) || stop "the query of --count failed: $(<"$scratch/count")"
	[[ $number =~ ^(0|-?[1-9][0-9]{0,17})(\.0+)?$ ]] || stop "the query of --count must return one whole number, got \"$number\"."
	number=${BASH_REMATCH[1]}
}

install_trigger() {
	ask 'cannot use advisory locks' 'SELECT pg_try_advisory_lock(:key, 0), pg_backend_pid();'
	[[ $answer == t* ]] || stop 'another check is running in this database. Wait until it has ended.'
	local backend=${answer#* }
	ask "cannot remove an earlier check's trigger (an open transaction on its table prevents that)" "
		SELECT format('DROP FUNCTION %s CASCADE', oid::regprocedure) FROM pg_proc
			WHERE proname ~ '^raftlock_check_[0-9]+\$' AND prorettype = 'trigger'::regtype AND pg_has_role(proowner, 'USAGE') \\gexec
		SELECT format('DROP TABLE %s', oid::regclass) FROM pg_class
			WHERE relname ~ '^raftlock_check_[0-9]+\$' AND relpersistence = 'u' AND pg_has_role(relowner, 'USAGE') \\gexec
		SELECT 1;"
	gate=$backend
	ask "cannot add a trigger to $table (that needs the right to create a function and a table in its schema, and no open write)" "
		SELECT pg_advisory_lock(:key, $gate) AS ignored, relnamespace::regnamespace AS schema, oid::regclass AS name
			FROM pg_class WHERE oid = :'table'::regclass \\gset
		BEGIN;
		CREATE UNLOGGED TABLE :schema.raftlock_check_$gate (step int);
		GRANT INSERT ON :schema.raftlock_check_$gate TO PUBLIC;
		CREATE FUNCTION :schema.raftlock_check_$gate() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 SET search_path = :schema AS \$\$
		DECLARE
			next_step int := 1;
		BEGIN
			IF TG_NAME = 'raftlock_check_${gate}_step' THEN
				next_step := NEW.step + 1;
			ELSIF current_setting('raftlock_check.begun', true) = 'yes' THEN
				RETURN NULL;
			END IF;
			PERFORM set_config('raftlock_check.begun', 'yes', true);
			IF next_step > $steps THEN
				PERFORM pg_advisory_xact_lock_shared($key, $gate);
			ELSE
				SET CONSTRAINTS raftlock_check_${gate}_step DEFERRED;
				INSERT INTO raftlock_check_$gate VALUES (next_step);
			END IF;
			RETURN NULL;
		END \$\$;
		CREATE CONSTRAINT TRIGGER raftlock_check_${gate}_step AFTER INSERT ON :schema.raftlock_check_$gate
			INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION :schema.raftlock_check_$gate();
		CREATE CONSTRAINT TRIGGER raftlock_check_$gate AFTER INSERT OR UPDATE OR DELETE ON :name
			INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION :schema.raftlock_check_$gate();
		COMMIT;
		SELECT 1;"
}

# Sets now (in milliseconds), writers (how many transactions write the table) and pending (the ids of those at the gate).
look_at_table() {
	ask 'lost the database' "
		SELECT (1000 * extract(epoch FROM clock_timestamp()))::bigint,
			count(DISTINCT pid) FILTER (WHERE mode = 'RowExclusiveLock'
				AND (relation = :'table'::regclass OR relation IN (SELECT relid FROM pg_partition_tree(:'table')))),
			string_agg(virtualtransaction, ' ') FILTER (WHERE locktype = 'advisory' AND (classid, objid, objsubid) = (:key, $gate, 2) AND NOT granted)
		FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database());"
	read -r now writers pending <<<"$answer"
}

# Lets the pending commits through. The gate closes again when they have ended.
pass_commits() {
	ask 'a commit did not end' "SELECT pg_advisory_unlock(:key, $gate), pg_advisory_lock(:key, $gate);"
}

# The agent

# ask_agent VERB FILTER: sets answer to what the jq filter makes of the verb's output for the lock.
ask_agent() {
	answer=$(raftlock "$1" --json -- "$lock" 2>"$scratch/agent" | jq --raw-output --arg lock "$lock" "$2") ||
		stop "cannot read the lock \"$lock\": $(<"$scratch/agent")"
}

# Sets holders, token, waiters and kept. A lock that is only kept for its minimum time has no holder.
look_at_lock() {
	ask_agent get '[if .held and .kept == null then .holders // 1 else 0 end, .token, .waiters, .kept != null] | map(tostring) | join(" ")'
	read -r holders token waiters kept <<<"$answer"
}

# Sets holds to the number of the lock's holds with a token above $1, and newest to the highest token.
count_holds() {
	ask_agent history "[.holds[]? | select(.lock == \$lock) | .token | select(. > $1)] | \"\\(length) \\(max // 0)\""
	read -r holds newest <<<"$answer"
}

# The callers

# start_caller INDEX: each caller has its own process group, so that its children can be stopped too.
start_caller() {
	set -m
	"$BASH" -c -- "${commands[$1]}" </dev/null >"$scratch/caller$1" 2>&1 7>&- 8<&- &
	callers+=($!)
	running[$1]=$!
	set +m
}

# Notes which callers have exited, and ends the check if one has failed.
look_at_callers() {
	local i status
	for i in 0 1; do
		if ((!running[i])) || kill -0 "${running[i]}" 2>/dev/null; then continue; fi
		wait "${running[i]}"
		status=$?
		running[i]=0
		((status == 0 || (i == 1 && skips && status == 75))) && continue
		tail -n 20 "$scratch/caller$i" >&2
		if ((i == 1 && !committed && (came || status == 75))); then
			give_up "the second caller gave up with status $status while the first had the lock. $wait_or_skip"
		fi
		stop "this command failed with status $status: ${commands[i]}"
	done
}

# One round: a first caller, and a second one that starts when the first is about to commit

# Notes a pending commit, and the token of the holder that should be making it.
note_commit() { delayed=${pending%% *} delayed_token=$token; }

# Ends the check unless that holder still has the lock, and has it alone.
require_holder() {
	((holders == 1 && token == delayed_token)) && return
	# A caller that has crashed has released its lock too, and the commit of one that was cancelled is gone.
	sleep 0.5
	look_at_callers
	look_at_table
	[[ " $pending " == *" $delayed "* ]] ||
		give_up "a commit to $table was cancelled while the check delayed it. Raise the application's timeouts."
	((holders < 2)) || fail "\"$lock\" had $holders holders while the work wrote to $table. A writer needs an exclusive lock." "$same_rule"
	count_holds "$old_token"
	((holds)) || fail "the work wrote to $table, but nobody had taken \"$lock\" in this cluster. Is that the lock's name?" "$same_rule"
	((committed)) || fail "\"$lock\" was released before the work had committed its write to $table." "$finish_rule"
	fail "a later write to $table was committed without \"$lock\"." "$finish_rule" "$same_rule"
}

# Looks at everything, after a pause. It ends the check when the round has taken too long.
look_again() {
	sleep 0.2
	look_at_callers
	look_at_table
	((now - began < timeout * 1000)) && return
	((committed)) || [[ -n $pending ]] ||
		give_up "nothing was committed to $table in $timeout s. Check --table and --work, or raise --timeout."
	give_up "the work has not ended after $timeout s. If it needs longer, raise --timeout."
}

# A command can succeed without doing the work, as curl does at a redirect. So this says why the check is still waiting.
await_first_commit() {
	local explained=0
	until [[ -n $pending ]]; do
		if ((!explained && !running[0] && now - began > quiet)); then
			explained=1
			echo "The command has exited with 0, but nothing is committed to $table yet. The check waits up to $timeout s in all."
			echo "If the work is not still running, press Ctrl-C, and check --table and --work. The command's last output was:"
			printf '%s\n' "$(tail -n 20 "$scratch/caller0")"
		fi
		look_again
	done
}

# Starts the second caller, and delays the first commit until the second has had time to wait, skip or write.
delay_first_commit() {
	local until=$((now + patience)) own_writers=$writers
	start_caller 1
	while ((now < until)); do
		look_again
		look_at_lock
		require_holder
		if ((!came && (waiters || (skips && !running[1])))); then came=1 until=$((now + first_delay)); fi
	done
	waited+=("$waiters")
	if ((!waiters && writers > own_writers)); then
		((skips && !running[1])) || fail "the second caller wrote to $table while the first had \"$lock\"." "$same_rule"
		note_doubt "two transactions wrote to $table at once, and the check cannot tell whether one was the second caller's."
	elif ((!came)); then
		note_doubt "the second caller did not wait for \"$lock\" within $((patience / 1000)) s. It may start slowly, poll, or wait\
 elsewhere, as in a server with one worker. Call another instance with --second."
	elif ((!waiters && !skips)); then
		note_doubt "the second caller stopped waiting for \"$lock\". $wait_or_skip"
	fi
}

# The pending commit must keep its holder. The first commit of the next holder shows what the first caller has added.
delay_later_commit() {
	local until=$((now + later_delay))
	note_commit
	require_holder
	if [[ $token != "$first_token" && -z $between ]]; then
		read_number
		between=$number
	fi
	while ((now < until)); do
		look_again
		look_at_lock
		require_holder
	done
}

# Checks all further commits, until nothing has happened for a while. A caller's work may go on after its command.
watch_to_the_end() {
	local active=$now
	while ((now - active < quiet + lead)); do
		look_again
		look_at_lock
		if [[ -n $pending ]]; then
			delay_later_commit
			pass_commits
			active=$now
		elif ((running[0] || running[1] || writers || holders)); then
			active=$now
		fi
	done
}

# run_round FIRST SECOND: appends its results to the lists that judge_round reads. The round's state is:
#   running    each caller's process, or 0 if it is not running
#   came       1 once the second caller has waited for the lock, or skipped the work
#   committed  1 once the first commit has passed the gate
#   between    the number just before the second holder's first commit
run_round() {
	commands=("$1" "$2") running=(0 0) committed=0 came=0 between=''
	look_at_lock
	[[ $kept == false ]] || give_up "${doubt:-"\"$lock\" is kept for its minimum time, so no caller can take it. Shorten that time for the check."}"
	((!holders)) || give_up "somebody has \"$lock\" already. Stop everything else that takes it."
	count_holds 0
	old_token=$newest
	read_number
	local before=$number

	echo "First caller: $1"
	look_at_table
	began=$now
	start_caller 0
	await_first_commit
	lead=$((now - began)) # how long the work takes until it commits
	look_at_lock
	first_token=$token
	note_commit
	require_holder

	echo "Second caller, while the first one's commit is delayed: $2"
	delay_first_commit
	pass_commits
	committed=1
	watch_to_the_end

	read_number
	echo "The number went from $before to $number."
	alone+=($((${between:-$number} - before))) together+=($((number - before)))
	count_holds "$old_token"
	((holds <= 2)) || note_doubt "two callers took \"$lock\" $holds times. Make sure that each reads and writes without releasing it\
 in between, and that nothing else takes it."
	if [[ -n $between ]]; then second_wrote+=(1); else second_wrote+=(0); fi
	round_holds+=("$holds")
}

# judge_round ROUND OTHER: OTHER is the round in which this round's second command came first.
judge_round() {
	local own=${alone[$1]} other=${alone[$2]} total=${together[$1]}
	if ((own == 0 || other == 0)); then
		note_doubt 'the first caller did not change the number. Give --count a number that each run of the work changes.'
	elif ((!second_wrote[$1])); then
		((skips)) || note_doubt "the second caller wrote nothing under a hold of its own. If it should skip the work, pass --skips."
	elif ((round_holds[$1] > 2)); then
		return # which write was whose is unknown, and run_round has noted that
	elif ((skips && total != own)); then
		((!waited[$1])) || fail 'the second caller waited for the lock, and then did the work again instead of skipping it.' "$read_rule"
		note_doubt 'the second caller did the work after the first had ended, so the check did not see it skip.'
	elif ((skips)); then
		note_doubt "the second caller wrote to $table, but did not change the number. It has skipped the work, or lost an update."
	elif ((total == other)); then
		fail "an update was lost. Both callers wrote, but the number changed by $total instead of $((own + other))." "$read_rule"
	elif ((total != own + other)); then
		note_doubt "the number changed by $total instead of $((own + other)). An update was lost, or the work does not always change it by the same amount."
	fi
}

# Cleaning up

# await_exit TENTHS PID...: fails if one of the processes, or groups, is still there after so many tenths of a second.
await_exit() {
	local left=$1 pid
	shift
	for pid; do
		while kill -0 -- "$pid" 2>/dev/null; do
			((left-- > 0)) || return 1
			sleep 0.1
		done
	done
}

# The session must end first: it holds the gate, and may still be waiting to add the trigger.
close_session() {
	exec 7>&-
	await_exit 10 "$session" || kill -INT "$session" # psql cancels its statement
	await_exit 20 "$session" || kill -KILL "$session"
} 2>/dev/null

# stop_callers TENTHS: first gives them that long to end by themselves.
stop_callers() {
	local groups=("${callers[@]/#/-}")
	await_exit "$1" "${callers[@]}"
	kill -TERM -- "${groups[@]}"
	await_exit 30 "${groups[@]}" || kill -KILL -- "${groups[@]}"
} 2>/dev/null

# This uses a new session, because the check's own may be broken.
remove_trigger() {
	set -m
	run_psql >/dev/null <<<"SET client_min_messages = error; SET statement_timeout = '10s';
		SELECT format('DROP FUNCTION %s CASCADE', oid::regprocedure) FROM pg_proc WHERE proname = 'raftlock_check_$gate' \\gexec
		SELECT format('DROP TABLE %s', oid::regclass) FROM pg_class WHERE relname = 'raftlock_check_$gate' \\gexec" &
	set +m
	await_exit 250 $! || kill -KILL $!
	wait $!
}

clean_up() {
	local status=$?
	trap '' INT TERM HUP PIPE QUIT
	[[ -z $session ]] || close_session
	((${#callers[@]} == 0)) || stop_callers $((status == failed ? 100 : 0))
	if [[ -n $gate ]] && ! remove_trigger; then
		echo "ERROR: the trigger raftlock_check_$gate is still on $table, but delays nothing. When no transaction has the table open," \
			"run the check again, or DROP FUNCTION raftlock_check_$gate CASCADE and DROP TABLE raftlock_check_$gate in the table's schema." >&2
		((status != ok)) || status=$error
	fi
	[[ -z $scratch ]] || rm -rf "$scratch"
	exit "$status"
}

(($#)) || { usage >&2 && exit $error; }
read_arguments "$@"
trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 131' QUIT
trap 'exit 141' PIPE
trap 'exit 143' TERM

echo "This check is for a test environment: it runs your work, and delays the commits to $table."
open_session
find_table
read_number
look_at_lock
install_trigger

run_round "$work" "${second:-$work}"
if [[ -z $second || $second == "$work" ]]; then
	judge_round 0 0
else
	run_round "$second" "$work"
	judge_round 0 1
	judge_round 1 0
fi
[[ -z $doubt ]] || give_up "$doubt"
if ((skips)); then
	echo "ok: these runs committed their writes to $table under \"$lock\", and the second caller skipped the work."
	[[ " ${waited[*]} " != *' 0 '* ]] ||
		echo 'Not tested: whether the work reads before it tries the lock. The second caller skipped without getting the lock.'
else
	echo "ok: these runs committed their writes to $table under \"$lock\", the second caller waited, and the number has both changes."
	echo 'Not tested: whether the work checks a condition, such as "in stock", before it has the lock. Leave one item, and run again with --skips.'
fi
[[ -n $second && $second != "$work" ]] || echo 'Not tested: another instance or writer. Pass its command with --second.'
echo 'Not tested: other tables and code paths, stale caches and replicas, TRUNCATE, two-phase commits, and a holder that loses its lock, which needs a fence.'
