# Everything .ci/run runs, with nodes of our own; and what most people have: Docker, kind, an ordinary user.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  python:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13"] # from the oldest supported one to that of the images
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-python@a26af69be951a213d495a4c3e4e4022e16d87065 # v5.6.0
        with:
          python-version: ${{ matrix.python }}
      - run: make try
      - run: make test ARGS="--cov --cov-report=xml"
      - run: .venv/bin/coverage report --format=markdown --skip-covered >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: coverage-${{ matrix.python }}
          path: coverage.xml

  images:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      matrix:
        image: [operator, driver]
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - run: docker build --tag image --file ${{ matrix.image }}/Dockerfile .
      - run: docker run --rm --read-only image --help

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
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
          key: cluster-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('e2e/go/**', 'e2e/versions.py', 'e2e/recipe.py', 'tests/oracle/go.*') }}
      - name: lint and tests, with real nodes
        run: sudo --preserve-env=CI,HOME,PATH CLUSTER=local .ci/run
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: results
          path: .cache/results
          include-hidden-files: true

  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-python@a26af69be951a213d495a4c3e4e4022e16d87065 # v5.6.0
        with:
          python-version: "3.11"
      - run: make demo
      - run: make test-all STAGES=e2e
        env:
          CLUSTER: kind
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: results-kind
          path: .cache/results
          include-hidden-files: true
