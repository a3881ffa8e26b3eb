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
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version-file: .python-version
      - uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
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
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: failure()
        with:
          name: results-long-${{ matrix.group }}
          path: .cache/results
          include-hidden-files: true
