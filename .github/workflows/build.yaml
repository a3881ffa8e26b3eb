# Builds Kubernetes and the other programs of the tests, unless they are cached. Failing tests cannot lose this cache.
name: build
on:
  workflow_call:
    inputs:
      long:
        description: Also build the programs of the long tests.
        type: boolean
        default: false
    outputs:
      key:
        description: The key of the cache.
        value: ${{ jobs.build.outputs.key }}
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    outputs:
      key: ${{ steps.cache.outputs.cache-primary-key }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version-file: .python-version
      - uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        id: cache
        with:
          path: ~/.cache/dra-sharing-affinity
          key: programs-${{ inputs.long && 'long' || 'ci' }}-${{ runner.arch }}-${{ hashFiles('e2e/go/**', 'e2e/build.py', 'e2e/recipe.py', 'e2e/versions.py', 'tests/harness/plugins/programs.py', 'tests/oracle/**') }}
      - name: make room, because Go's caches outgrow the 14 GB that a runner promises
        if: steps.cache.outputs.cache-hit != 'true'
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - name: build, as root because only root gets the programs of real nodes
        if: steps.cache.outputs.cache-hit != 'true'
        run: |
          sudo --preserve-env=CI,HOME,PATH make build ARGS=${{ inputs.long && '--tools' || '' }}
          sudo --preserve-env=CI,HOME,PATH CLUSTER=local PYTHONPATH=tests .venv/bin/python -m harness.plugins.programs \
            differential integration e2e faults ${{ inputs.long && 'long' || '' }}
          sudo rm -rf ~/.cache/go-build # over 10 GB, and saving the cache needs room for its archive
          sudo chown -R "$USER" ~/.cache/dra-sharing-affinity
      - uses: actions/cache/save@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        if: steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/.cache/dra-sharing-affinity
          key: ${{ steps.cache.outputs.cache-primary-key }}
