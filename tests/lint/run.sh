#!/usr/bin/env bash
# Lints the files that are not Rust, except those of unchecked.txt: ruff, shellcheck, ESLint, Checkstyle and go vet
# on all of them, mypy on Python outside of tests/, and tsc on the console.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=() python_source=() shell=() javascript=() go=() java=() unsupported=()
while IFS= read -r -d '' file; do
  if [ ! -f "$file" ] || grep -qxF -- "$file" tests/lint/unchecked.txt; then continue; fi
  case $file in
    tests/*.py) python+=("./$file") ;;
    *.py) python+=("./$file") python_source+=("./$file") ;;
    *.sh | .ci/run) shell+=("./$file") ;;
    *.go) go+=("./$file") ;;
    *.js | *.mjs) javascript+=("./$file") ;;
    *.java) java+=("./$file") ;;
    *.ts | *.c | *.cpp) unsupported+=("$file") ;;
  esac
done < <(git ls-files -z --cached --others --exclude-standard)
if [ ${#shell[@]} -eq 0 ]; then
  echo "lint: $PWD is not a git checkout, so its files cannot be listed" >&2
  exit 1
fi

tests/tools/install.sh linters
PATH=$PWD/.tools/bin:$PATH
status=0
shellcheck --external-sources "${shell[@]}" || status=1
if [ ${#python[@]} -gt 0 ]; then ruff check --no-cache "${python[@]}" || status=1; fi
if [ ${#python_source[@]} -gt 0 ]; then
  mypy --strict --cache-dir=/dev/null "${python_source[@]}" || status=1
fi
eslint --config .tools/linters/eslint.config.mjs "${javascript[@]}" || status=1
tests/lint/types.sh || status=1
java -cp ".tools/linters/checkstyle/*" com.puppycrawl.tools.checkstyle.Main -c tests/lint/checkstyle.xml "${java[@]}" || status=1
# go vet takes whole packages.
for file in ${go[@]+"${go[@]}"}; do go vet -C "$(dirname "$file")" . || status=1; done
for file in ${unsupported[@]+"${unsupported[@]}"}; do
  echo "lint: $file: no linter for this language; add its usual one to tests/lint/run.sh" >&2
  status=1
done
exit $status
