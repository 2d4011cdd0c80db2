# Runs the nightly steps that have waited longest, and keeps their record on the branch nightly-record (docs/internals/nightly.md).
name: nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

# Each run continues the record of the one before.
concurrency: nightly

jobs:
  steps:
    if: github.ref == 'refs/heads/main'
    runs-on: ubuntu-24.04
    # GitHub ends a job after six hours. The steps get 320 minutes, and the rest is for the setup and the uploads.
    timeout-minutes: 355
    container:
      # As in ci.yml. The steps `service` and `package` also create namespaces and mounts.
      image: rust:1.100-bookworm
      options: --init --shm-size=2g --privileged
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      - uses: actions/checkout@v6
        with:
          # The released versions are built from their commits. This also fetches the branch of the record.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: actions/cache/restore@v5
        id: cache
        with:
          path: |
            ~/.cache/tidewire
            target/nightly/tidewire-*
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-
      - name: Install the programs that the steps need
        run: |
          apt-get install -qy --no-install-recommends systemd
          scripts/test packages
      - name: Read the record
        run: |
          mkdir -p target/nightly
          if git rev-parse --quiet --verify origin/nightly-record; then
            git show origin/nightly-record:record.tsv >target/nightly/record.tsv
          fi
      - run: scripts/nightly --oldest 320
        id: nightly
      - uses: actions/upload-artifact@v7
        if: always() && steps.nightly.outcome != 'skipped'
        with:
          name: record
          path: target/nightly/record.tsv
          if-no-files-found: error
          overwrite: true
      - uses: actions/cache/save@v5
        if: ${{ !cancelled() && steps.nightly.outcome != 'skipped' }}
        with:
          path: |
            ~/.cache/tidewire
            target/nightly/tidewire-*
          key: ${{ steps.cache.outputs.cache-primary-key }}

  # Only this job may write to the repository, and it runs none of the project's code.
  record:
    needs: steps
    if: always() && needs.steps.result != 'skipped'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/download-artifact@v8
        with:
          name: record
          path: ${{ runner.temp }}
      - name: Commit the record
        run: |
          git switch nightly-record || git switch --orphan nightly-record
          cp "$RUNNER_TEMP/record.tsv" .
          git add record.tsv
          git -c user.name=nightly -c user.email=nightly@tidewire.invalid commit --allow-empty --message "Record the nightly steps at $GITHUB_SHA"
          git push origin nightly-record
