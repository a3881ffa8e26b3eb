# A tag such as v0.7.0 publishes images and chart under this repository's name, and a release with the files.
# All tests have to pass first. Started by hand, this publishes a pre-release, which needs only the workflow `ci`.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  long:
    if: github.event_name == 'push'
    uses: ./.github/workflows/long.yaml

  release:
    needs: [ci, long]
    if: ${{ !cancelled() && needs.ci.result == 'success' && (needs.long.result == 'success' || github.event_name != 'push') }}
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    runs-on: ubuntu-24.04
    # The images consist of packages of this distribution.
    container: debian:13
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gh git golang-go make python3 python3-venv qemu-user
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: log in to the registry
        run: |
          mkdir -p ~/.docker
          auth=$(printf '%s:%s' "$GITHUB_ACTOR" "$GH_TOKEN" | base64 --wrap=0)
          printf '{"auths": {"ghcr.io": {"auth": "%s"}}}' "$auth" > ~/.docker/config.json
      - name: choose the version
        run: |
          if [ "$GITHUB_EVENT_NAME" = push ]; then
            echo "VERSION=${GITHUB_REF_NAME#v}"
          else
            echo "VERSION=$(sed -n 's/^__version__ = "\(.*\)"/\1/p' operator/sharing_affinity/__init__.py)-rc.$GITHUB_RUN_NUMBER"
          fi >> "$GITHUB_ENV"
      - uses: anchore/sbom-action/download-syft@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
      - run: syft version # without it, the release would have no SBOM
      - run: make release VERSION="$VERSION" REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" PUSH=1
      - name: sign the provenance of the files, which name the images by digest
        uses: actions/attest@59d89421af93a897026c735860bf21b6eb4f7b26 # v4.1.0
        with:
          subject-checksums: dist/release/SHA256SUMS
      - name: publish the release
        run: |
          [[ "$VERSION" == *-* ]] && prerelease=true || prerelease=false
          find dist/release -maxdepth 1 -type f -exec \
            gh release create "v$VERSION" --repo "$GITHUB_REPOSITORY" --target "$GITHUB_SHA" \
            --prerelease="$prerelease" --notes-file dist/release/NOTES.md {} +
