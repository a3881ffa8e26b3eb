# A tag such as v0.9.0 publishes images and chart under this repository's name, and a release with the files.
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
    container: python:3.15-slim-trixie
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gh git golang-go make qemu-user unzip zstd
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # Syft's own action would run an installer from a branch.
      - name: install Syft, which writes the SBOMs
        env:
          PACKAGE: syft-1.44.0-hfc2019e_0
          SHA256: 52dd0df33a38f6c4d226431bba6da36e6af9a7ed85d1f30c6909bb307bca5f90
        run: |
          cd "$RUNNER_TEMP"
          curl --fail --silent --show-error --location --retry 3 --output syft.conda \
            "https://conda.anaconda.org/conda-forge/linux-64/$PACKAGE.conda"
          echo "$SHA256  syft.conda" | sha256sum --check
          unzip -q syft.conda "pkg-$PACKAGE.tar.zst"
          tar --extract --zstd --file "pkg-$PACKAGE.tar.zst" bin/syft
          echo "$PWD/bin" >> "$GITHUB_PATH"
      - name: log in to the registry
        env:
          GH_TOKEN: ${{ github.token }}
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
      - run: syft version # without it, the release would have no SBOM
      - run: make release VERSION="$VERSION" REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" PUSH=1
      - name: sign the provenance of the files, which name the images by digest
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: dist/release/SHA256SUMS
      - name: find the digests of the images
        id: images
        run: |
          echo "registry=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_OUTPUT"
          for name in operator driver; do
            digest=$(sha256sum "dist/release/images/$name/index.json")
            echo "$name=sha256:${digest%% *}" >> "$GITHUB_OUTPUT"
          done
      - name: sign the provenance of the operator's image
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.images.outputs.registry }}/operator
          subject-digest: ${{ steps.images.outputs.operator }}
          push-to-registry: true
          create-storage-record: false
      - name: sign the provenance of the driver's image
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.images.outputs.registry }}/driver
          subject-digest: ${{ steps.images.outputs.driver }}
          push-to-registry: true
          create-storage-record: false
      - name: publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          [[ "$VERSION" == *-* ]] && prerelease=true || prerelease=false
          find dist/release -maxdepth 1 -type f -exec \
            gh release create "v$VERSION" --repo "$GITHUB_REPOSITORY" --target "$GITHUB_SHA" \
            --prerelease="$prerelease" --notes-file dist/release/NOTES.md {} +
