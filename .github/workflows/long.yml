name: Long checks

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        # Together, these run every long step in test/tools/ci/levels.mjs, which a test checks. The exception is the container suite,
        # which needs cgroup v1.
        include:
          - { name: Simulator, steps: --only simulate --only power --only crash --only recovery --only reference }
          - {
              name: Other simulations,
              steps: "--only 'groups --first' --only slow --only store --only client-simulation --only drafts --only versioned --only deployment",
            }
          - { name: Seeded bugs, steps: --only mutants --only mutation }
          - { name: Memory, steps: --only guest --only memory --only growth --only heap }
          - {
              name: Faults,
              steps: --only drills --only kill --only billing --only watches --only faults --only members --only discovery --only pm2 --only partitions,
            }
          - {
              name: etcd,
              steps: --only differential --only etcdctl --only etcd-common --only robustness --only migration --only kubernetes,
            }
          - {
              name: Other software,
              steps: --only h2spec --only grpc --only clients --only patroni --only manifests --only install --only frameworks --only portability,
            }
    runs-on: ubuntu-latest
    timeout-minutes: 360
    # .ci/run installs Debian packages as root, and the partition tests create network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - name: Install the compilers for etcd's clients
        run: |
          micromamba create --yes --prefix /opt/clients --channel conda-forge python=3.15 rust=1.100 openjdk=25 maven=3.10
          echo /opt/clients/bin >> "$GITHUB_PATH"
      # The checkout belongs to the runner's user, not to the container's.
      - run: git config --global --add safe.directory '*'
      - run: bash .ci/run --long ${{ matrix.steps }}
