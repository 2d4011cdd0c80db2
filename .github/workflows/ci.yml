# Runs .ci/run, every check that a change must pass.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # The scripts install Debian's packages as root, and the Redis tests need the version of Debian 12.
      image: rust:1.100-bookworm
      # Tests wait for killed servers to vanish, so a process has to reap orphans. Chromium and PostgreSQL need shared memory.
      options: --init --shm-size=2g
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      - uses: actions/checkout@v6
        with:
          # The programs of the last release are taken from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: actions/cache/restore@v5
        id: cache
        with:
          path: ~/.cache/tidewire
          key: ci-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/*', '**/package-lock.json') }}
          restore-keys: ci-
      - run: .ci/run
      - name: Keep the JUnit reports
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: junit
          path: target/nextest/**/*.xml
      - name: Remove this project's own crates from the cache
        if: github.event_name == 'push' && steps.cache.outputs.cache-hit != 'true'
        run: |
          for folder in ~/.cache/tidewire/ci/target ~/.cache/tidewire/ci/target/checks; do
            cargo clean --locked --workspace --target-dir "$folder"
          done
      - uses: actions/cache/save@v5
        if: github.event_name == 'push' && steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/.cache/tidewire
          key: ${{ steps.cache.outputs.cache-primary-key }}
