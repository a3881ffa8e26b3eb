# The tests that take too long for every change: one job for each group of tests/long_groups.toml.
name: long
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read

jobs:
  build:
    uses: ./.github/workflows/build.yaml
    with:
      long: true

  groups:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: list
        run: echo "names=$(python3 -m tools.long_groups)" >> "$GITHUB_OUTPUT"

  test:
    needs: [build, groups]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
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
          fail-on-cache-miss: true # without Prometheus, the tests of alerts would be skipped
      - name: the programs that the runner lacks
        run: |
          sudo apt-get update
          sudo apt-get install -y debian-archive-keyring e2fsprogs lua5.1 mmdebstrap qemu-system-x86 slirp4netns
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/conda" --override-channels --channel conda-forge micromamba
          sudo install "$RUNNER_TEMP/conda/bin/micromamba" /usr/local/bin
      - name: long tests, with real nodes
        run: sudo --preserve-env=CI,HOME,PATH CLUSTER=local make test-long STAGES=${{ matrix.group }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: results-long-${{ matrix.group }}
          path: .cache/results
          include-hidden-files: true
