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
        # Together, these run every step in test/tools/ci/levels.mjs, which a test checks.
        include:
          - { name: Lint and docs, steps: --only lint --only generate --only site }
          - { name: Quick tests, steps: --only TESTS=quick }
          - { name: Slow tests 1, steps: --only TESTS=slow, shard: 1/4 }
          - { name: Slow tests 2, steps: --only TESTS=slow, shard: 2/4 }
          - { name: Slow tests 3, steps: --only TESTS=slow, shard: 3/4 }
          - { name: Slow tests 4, steps: --only TESTS=slow, shard: 4/4 }
          - { name: Compatibility, steps: --only contract --only upgrade }
          - { name: Faults, steps: --only simulate --only partitions }
          - { name: Packages, steps: --only package --only tarballs --only portability --only heap --only guest }
          - { name: Certificates, steps: --only certificates }
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # .ci/run installs Debian packages as root, and the partition tests create network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade test builds the previous release.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      # The checkout belongs to the runner's user, not to the container's.
      - run: git config --global --add safe.directory '*'
      - run: bash .ci/run ${{ matrix.steps }}
        env:
          TEST_SHARD: ${{ matrix.shard }}
