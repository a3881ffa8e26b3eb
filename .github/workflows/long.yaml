# The tests that take too long for every change.
name: long
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          fetch-depth: 0 # upgrades are tested from the revision before
      - uses: actions/setup-python@a26af69be951a213d495a4c3e4e4022e16d87065 # v5.6.0
        with:
          python-version: "3.11"
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: ~/.cache/dra-sharing-affinity
          key: long-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('e2e/go/**', 'e2e/versions.py', 'e2e/recipe.py', 'tests/oracle/**/go.*') }}
          restore-keys: cluster-${{ runner.os }}-${{ runner.arch }}- # those of ci, which lack Kubernetes 1.38, Karpenter and Kueue
      - name: long tests and Kubernetes 1.38, with real nodes
        run: sudo --preserve-env=CI,HOME,PATH CLUSTER=local make test-long
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: results
          path: .cache/results
          include-hidden-files: true
