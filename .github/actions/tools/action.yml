# Prepares a job that runs the tests as root in the image rust:1.95-bookworm. The scripts install the remaining programs themselves.
name: tools
description: Installs the compilers and package managers that the tests need

runs:
  using: composite
  steps:
    - name: Make room for the builds
      shell: bash
      # The job mounts toolchains of the runner there, which this project does not use.
      run: find /unused -mindepth 2 -delete
    - name: Install Debian's packages
      shell: bash
      run: |
        apt-get update -q
        apt-get install -qy --no-install-recommends default-jdk-headless maven python3-pip procps iproute2 zstd
        rustup component add clippy rustfmt
        # The clone belongs to the runner's user.
        git config --system --add safe.directory '*'
    - uses: actions/setup-node@v6
      with:
        node-version: 20
        package-manager-cache: false
    - uses: actions/setup-go@v6
      with:
        go-version: stable
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
