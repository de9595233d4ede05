# No real Mac or Windows machine has been tested yet. These jobs are not in checks.yml, for which a release waits, so that they
# cannot block one by failing, hanging or waiting for a runner.
name: Platforms

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  quick-tests:
    name: Quick tests on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    continue-on-error: true
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version-file: .nvmrc
      # continue-on-error covers the timeout of a step, but not that of the job.
      - run: npm ci
        timeout-minutes: 10
      - run: npm test
        timeout-minutes: 25
