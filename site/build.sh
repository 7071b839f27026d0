#!/usr/bin/env bash
# Builds the pages of the repository in the current directory, and those that STAGE has already.
# "make site" calls it:
#
#   site/build.sh PYTHON STAGE OUTPUT REPOSITORY_URL
set -euo pipefail
python=$1 stage=$2 output=$3 repository=$4
site=$(dirname "$0")

"$python" "$site/stage.py" "$stage" "$repository"
"$python" -m sphinx --quiet --fail-on-warning --jobs auto --conf-dir "$site" --doctree-dir "$stage/.doctrees" "$stage" "$output"
"$python" "$site/passages.py" "$output" >"$output/_static/passages.js"
