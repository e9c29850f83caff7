# shellcheck shell=bash
# A second controller joins and leaves. A slow controller refuses a change of the members at first.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

record ottla quorum status -o json
leader=$(recorded raft_id)
eventually record ottla quorum add-learner "$LEARNER" -o json
second=$(recorded raft_id)
eventually record ottla quorum promote "$second" -o json
eventually record ottla quorum fill --voters 2 -o json
eventually record ottla quorum transfer-leader "$leader" -o json
eventually record ottla quorum remove "$second" --dry-run -o json
