# Everything .ci/run runs, with nodes of our own; and what most people have: Docker, kind, an ordinary user.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }} # a push must not cancel a pre-release
  cancel-in-progress: true

jobs:
  python:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version-file: .python-version
      - run: make try
      - run: make test ARGS="--cov --cov-report=xml"
      - run: .venv/bin/coverage report --format=markdown --skip-covered >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: coverage
          path: coverage.xml

  images:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      matrix:
        image: [operator, driver]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: chmod -R o= . # as after a clone with umask 027
      - run: docker build --tag image --file ${{ matrix.image }}/Dockerfile .
      - run: docker run --rm --read-only image --help

  build:
    uses: ./.github/workflows/build.yaml

  test:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # upgrades are tested from the revision before
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version-file: .python-version
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/dra-sharing-affinity
          key: ${{ needs.build.outputs.key }}
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring # for the images
      - name: lint and tests, with real nodes
        run: sudo --preserve-env=CI,HOME,PATH CLUSTER=local .ci/run
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: results
          path: .cache/results
          include-hidden-files: true

  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version-file: .python-version
      - run: make demo
      - run: make test-all STAGES=e2e
        env:
          CLUSTER: kind
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: results-kind
          path: .cache/results
          include-hidden-files: true
