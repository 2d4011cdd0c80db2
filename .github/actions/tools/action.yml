# Prepares a job that runs the tests as root in the image rust:1.100-bookworm. The scripts install the remaining programs themselves.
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
        apt-get install -qy --no-install-recommends procps iproute2 zstd
        rustup component add clippy rustfmt
        # The clone belongs to the runner's user.
        git config --system --add safe.directory '*'
    - uses: actions/setup-node@v6
      with:
        node-version: 26
        package-manager-cache: false
    - uses: actions/setup-go@v6
      with:
        go-version-file: tests/protocol/go.mod
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - name: Install Maven
      shell: bash
      env:
        VERSION: 3.10.3
        SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
      run: |
        curl --proto '=https' --fail --silent --show-error --retry 3 --output /tmp/maven.tar.gz \
          "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz"
        echo "$SHA256  /tmp/maven.tar.gz" | sha256sum --check
        tar -xzf /tmp/maven.tar.gz -C /opt
        echo "/opt/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    # The builds of actions/setup-python need a newer glibc than Debian 12 has.
    - name: Install Python
      shell: bash
      run: |
        micromamba create -qy -p /opt/python --override-channels -c conda-forge "python=$(cat .python-version)" pip
        ln -s /opt/python/bin/python3 /usr/local/bin
    # It has a prefix of its own, because the programs that it links would otherwise load Python's OpenSSL.
    - name: Install GCC
      shell: bash
      run: |
        micromamba create -qy -p /opt/gcc --override-channels -c conda-forge gcc_impl_linux-64=16 gxx_impl_linux-64=16
        # With this sysroot, the compilers use Debian's headers and libraries.
        for compiler in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' "$compiler" >"/usr/local/bin/$compiler"
          chmod +x "/usr/local/bin/$compiler"
        done
