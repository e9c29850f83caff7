# shellcheck shell=bash
# The functions of the other scripts.
#
# A recorded line, as it is typed, names its output in the saved files. So do not change one that a release has saved.
# Prepare the state so that its output has the same keys in every run, and so that its lists are not empty.
set -euo pipefail
trap 'echo "failed: $(sed -n "${LINENO}p" "$0")" >&2' ERR
# Only `record` writes to the standard output of the script.
exec 3>&1 >/dev/null

# Runs a command, and passes its output to the test. The file `recorded.json` has it too.
record() {
  local line status=0
  "$@" >recorded.json || status=$?
  # Reports of problems have exit codes of their own.
  if [ $status -ne 0 ] && [ $status -ne "${OR_STATUS:-0}" ]; then return $status; fi
  line=$(sed -n "${BASH_LINENO[-2]}p" "$0")
  printf '\036%s\n%s\n' "${line#*record }" "$(<recorded.json)" >&3
}

# Repeats a command until it succeeds, for a minute at most.
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@" 2>attempt.log; do
    if [ $SECONDS -ge $deadline ]; then
      cat attempt.log >&2
      echo "timed out waiting for: $*" >&2
      return 1
    fi
    sleep 0.3
  done
}

# Succeeds if a line of a command's output matches, whatever its exit code.
prints() { # pattern command...
  "${@:2}" >printed.txt || true
  grep -qE -- "$1" printed.txt || { cat printed.txt >&2 && return 1; }
}

# The first text that a key has in the last recorded output.
recorded() { # key
  sed -n "/\"$1\": \"/{s/^[^:]*: \"\\([^\"]*\\)\".*/\\1/p;q}" recorded.json
}

# Runs a command at the other cluster, which has no logins.
at_source() (
  unset OTTLA_USER OTTLA_PASSWORD
  OTTLA_BOOTSTRAP=$SOURCE OTTLA_ADMIN=$SOURCE_ADMIN "$@"
)
