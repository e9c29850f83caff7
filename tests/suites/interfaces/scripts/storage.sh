# shellcheck shell=bash
# Objects, and the jobs that merge and delete them.
# shellcheck source=tests/suites/interfaces/scripts/prelude.sh
source "$(dirname "$0")/prelude.sh"

record ottla sweep pause -o json
ottla topic create orders --partitions 1
ottla topic create old --partitions 1
seq 3 | ottla topic produce old
# A merge is due with 32 objects.
for _ in {1..32}; do seq 3 | ottla topic produce orders; done

record ottla object ls -o json
object=$(recorded object)
record ottla object inspect "$object" --object-store "$STORE" -o json
record ottla object usage -o json
objects=${STORE#file://}
path=$(find "$objects" -ignore_readdir_race -type f -name "$object")
cp "$path" "$path-copy"
record ottla object orphans --object-store "$STORE" -o json
rm "$path-copy"
record ottla object verify --object-store "$STORE" -o json
record ottla object-store check "$STORE" --requests 2 -o json

record ottla merge status -o json
record ottla merge plan -o json
record ottla merge pause -o json
record ottla merge resume -o json
record ottla merge run --object-store "$STORE" -o json
ottla topic delete old --yes
eventually prints '"object"' ottla sweep plan -o json
record ottla sweep plan -o json
record ottla sweep resume -o json
eventually prints '"node": 1' ottla sweep status -o json
record ottla sweep status -o json
record ottla sweep run --object-store "$STORE" -o json
record ottla sweep run --foreign --dry-run --object-store "$STORE" -o json
record ottla topic purge --object-store "$STORE" -o json

# The bucket loses the only object of a topic.
ottla topic create lost --partitions 1
uploads() { find "$objects" -ignore_readdir_race -type f -path '*/wal/*'; }
uploads >earlier.txt
seq 3 | ottla topic produce lost
uploads | grep -vxFf earlier.txt | xargs -d '\n' rm -f
OR_STATUS=10 record ottla fsck --deep --object-store "$STORE" -o json
