# Builds the archive, the Debian package and the image for a tag such as v0.5.0, and attaches them to a draft release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    # The oldest system that the binary should run on, because it needs the glibc of this container (2.35) or a later one.
    container: ubuntu:22.04
    timeout-minutes: 240
    steps:
      # Before the checkout, which makes a real clone only if Git is there.
      - name: Install the tools
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl git g++ make pkg-config libssl-dev dpkg-dev
          curl --proto '=https' --fail --silent --show-error --output /tmp/rustup.sh https://sh.rustup.rs
          sh /tmp/rustup.sh -y --no-modify-path --profile minimal --default-toolchain 1.100
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      # The builds of actions/setup-python need a newer glibc than this container has.
      - name: Install Python, which builds the manual
        run: |
          micromamba create -qy -p /opt/python --override-channels -c conda-forge "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3 /usr/local/bin
      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid -p tidewire | sed 's/.*[#@]//')"
      - run: scripts/release
      - uses: actions/upload-artifact@v7
        with:
          name: archives
          path: target/archives/tidewire*
          if-no-files-found: error

  # The image is built by the runner's Docker, with the system that its Dockerfile names.
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Cargo, which reads the version
        run: |
          rustup toolchain install 1.100 --profile minimal
          rustup default 1.100
      - run: scripts/release image
      - uses: actions/upload-artifact@v7
        with:
          name: image
          path: target/archives/tidewire*
          if-no-files-found: error

  publish:
    needs: [build, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" tidewire* --draft --verify-tag --notes "See CHANGELOG.md for the changes and the upgrade steps."
