#!/usr/bin/env bash
# Runs a command as a phase of the checks, and records its times for report.sh: phase.sh NAME COMMAND...
set -uo pipefail
records=${OTTLA_TOOLS:-$(dirname "$0")/../../.tools}/times
mkdir -p "$records"
TIMEFORMAT='%0R %0U %0S'
# The substitution captures only the line of `time`.
{ seconds=$({ time "${@:2}" >&3 2>&4 3>&- 4>&-; } 2>&1); } 3>&1 4>&2
status=$?
echo "${seconds##*$'\n'} $status $1" >>"$records/phases"
exit $status
