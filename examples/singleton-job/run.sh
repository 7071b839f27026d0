#!/usr/bin/env bash
# Several hosts start the same job at the same time, for example from cron, and it must
# be done once a day. Here three shells stand for three hosts.
#
# The job records its completion, here in a file. While one host holds the lock, no
# other host can look at that file or begin the job. If a host dies in the middle of the
# job, its lock is free, and the next host finds that the job is not done yet.
#
# A job without such a record can use raftlock run --hold-at-least: see docs/kinds.md.
#
#   examples/singleton-job/run.sh
#   examples/singleton-job/run.sh --without-lock    # this one fails
set -euo pipefail

raftlock=${RAFTLOCK:-$(dirname "$0")/../../bin/raftlock}
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# This is what the crontab has: raftlock run NAME -- COMMAND.
locked() { "$raftlock" run --wait 30s examples/nightly-report -- "$@"; }
if [[ "${1:-}" == --without-lock ]]; then
	locked() { "$@"; }
fi

cat >"$dir/job.sh" <<'JOB'
#!/usr/bin/env bash
set -euo pipefail
host=$1 dir=$2
if [[ -e "$dir/done" ]]; then
	echo "host $host: done already"
	exit 0
fi
sleep 1 # the work
echo "host $host" >>"$dir/log"
touch "$dir/done"
echo "host $host: did it, with token ${RAFTLOCK_TOKEN:-none}"
JOB
chmod +x "$dir/job.sh"

jobs=()
for host in 1 2 3; do
	locked "$dir/job.sh" "$host" "$dir" &
	jobs+=($!)
done
for job in "${jobs[@]}"; do
	wait "$job"
done

times=$(wc -l <"$dir/log")
if ((times != 1)); then
	echo "FAILED: the job was done $times times" >&2
	exit 1
fi
echo "ok: the job was done once"
