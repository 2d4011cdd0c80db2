# Builds the archive, the Debian package and the image for a tag such as v0.5.0, and attaches them to a draft release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    # The oldest system that the binary should run on, because it needs the glibc of this machine or a later one.
    runs-on: ubuntu-22.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends g++ make pkg-config libssl-dev dpkg-dev
          rustup toolchain install 1.95 --profile minimal
          rustup default 1.95
      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid -p tidewire | sed 's/.*[#@]//')"
      - run: scripts/release
      - name: Make room for the image's own build
        run: rm -rf target/dist
      - run: scripts/release image
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/archives/tidewire*
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-22.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" tidewire* --draft --verify-tag --notes "See CHANGELOG.md for the changes and the upgrade steps."
