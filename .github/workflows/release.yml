# Builds the packages and the container image for x86-64 and arm64. For a version tag, it also drafts a release.
# This workflow is checked with actionlint, but has not been run.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  packages:
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_TYPE" = tag ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version" >&2
            exit 1
          fi
          echo "VERSION=$version" >>"$GITHUB_ENV"
      # The packages take their binaries from the image's build stage, so they need only Debian 12's C library.
      - name: Build the image
        run: |
          docker build --file deploy/Containerfile --target build --tag unum-build .
          docker build --file deploy/Containerfile --tag "unum:$VERSION" .
          docker run --rm "unum:$VERSION" unumd demo -e 'SELECT id, role FROM replicas'
      - name: Build the packages
        run: |
          mkdir dist
          docker run --rm --volume "$PWD:/checkout" unum-build bash -euc '
            apt-get update
            apt-get install --yes --no-install-recommends dpkg-dev help2man
            /checkout/deploy/package.sh /src/target/release /checkout/dist'
          docker save "unum:$VERSION" | gzip >"dist/unum-$VERSION-image-${{ matrix.arch }}.tar.gz"
      - name: Test the packages in a clean Debian
        run: |
          sudo apt-get update
          sudo apt-get install --yes mmdebstrap systemd-container debian-archive-keyring
          sudo deploy/test-packages.sh dist
          sudo deploy/test-packages.sh dist cluster
      - uses: actions/upload-artifact@v5
        with:
          name: unum-${{ matrix.arch }}
          path: dist/unum*
          if-no-files-found: error

  release:
    if: github.ref_type == 'tag'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v6
        with:
          pattern: unum-*
          merge-multiple: true
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum unum* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." unum* SHA256SUMS
