name: Checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  checks:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        # Together, these run every step of CI in test/tools/ci/levels.mjs, which a test checks.
        include:
          - { name: Lint and installation, steps: --only lint --only generate --only tarballs --only simulate }
          - { name: Quick tests, steps: --only TESTS=quick }
          - { name: Slow tests 1, steps: --only TESTS=slow, shard: 1/4 }
          - { name: Slow tests 2, steps: --only TESTS=slow, shard: 2/4 }
          - { name: Slow tests 3, steps: --only TESTS=slow, shard: 3/4 }
          - { name: Slow tests 4, steps: --only TESTS=slow, shard: 4/4 }
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # .ci/run installs Debian packages as root, and some tests create network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # Some tests read earlier commits.
          fetch-depth: 0
          persist-credentials: false
      # The checkout belongs to the runner's user, not to the container's.
      - run: git config --global --add safe.directory '*'
      - run: bash .ci/run ${{ matrix.steps }}
        env:
          TEST_SHARD: ${{ matrix.shard }}
