#!/usr/bin/env bash
# Checks that the simulator's runs are identical under other versions of Node.js: bash run.sh 22 24
set -eu
cd "$(dirname "$0")/../../.."
here=$(node test/environments/same-runs/hashes.mjs --seeds 20)
for version in "$@"; do
  there=$(bash test/tools/with-node.sh "$version" node test/environments/same-runs/hashes.mjs --seeds 20 | grep -v '^v')
  if [ "$here" != "$there" ]; then
    echo "runs differ between $(node --version) and Node.js $version:"
    diff <(echo "$here") <(echo "$there") || true
    exit 1
  fi
  echo "20 runs are identical under $(node --version) and Node.js $version"
done
