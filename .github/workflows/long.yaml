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
    strategy:
      fail-fast: false
      matrix: # together, they take longer than a hosted job may
        include:
          - {stages: long, args: tests/integration}
          - {stages: long, args: tests/mutants tests/property}
          - {stages: long, args: --ignore=tests/integration --ignore=tests/mutants --ignore=tests/property, tools: true}
          - {stages: "1.38", args: "", tools: true}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # upgrades are tested from the revision before
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.11"
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/dra-sharing-affinity
          key: long-${{ strategy.job-index }}-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('e2e/go/**', 'e2e/versions.py', 'e2e/recipe.py', 'tests/oracle/**/go.*') }}
          restore-keys: cluster-${{ runner.os }}-${{ runner.arch }}- # those of ci, which lack Kubernetes 1.38, Karpenter and Kueue
      - name: tools, without which the tests of alerts and releases are skipped
        if: matrix.tools
        run: sudo --preserve-env=CI,HOME,PATH make build ARGS=--tools
      - name: long tests, with real nodes
        run: sudo --preserve-env=CI,HOME,PATH CLUSTER=local make test-long STAGES=${{ matrix.stages }} ARGS="${{ matrix.args }}"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: results-${{ strategy.job-index }}
          path: .cache/results
          include-hidden-files: true
