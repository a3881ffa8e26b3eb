# A tag such as v0.6.0 publishes images and chart under this repository's name, and a release with the files.
# All tests have to pass first.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  long:
    uses: ./.github/workflows/long.yaml

  release:
    needs: [ci, long]
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-24.04
    # The images consist of packages of this distribution.
    container: debian:13
    timeout-minutes: 60
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates gh git make python3 qemu-user
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: log in to the registry
        run: |
          mkdir -p ~/.docker
          auth=$(printf '%s:%s' "$GITHUB_ACTOR" "$GH_TOKEN" | base64 --wrap=0)
          printf '{"auths": {"ghcr.io": {"auth": "%s"}}}' "$auth" > ~/.docker/config.json
      - run: make release VERSION="${GITHUB_REF_NAME#v}" REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" PUSH=1
        shell: bash
      - name: publish the release
        run: |
          find dist/release -maxdepth 1 -type f -exec \
            gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --notes-file dist/release/NOTES.md {} +
