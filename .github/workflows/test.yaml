# Runs the fast tier on each push and pull request. Runs the release tier and the model check each night, and on demand.
name: test

on:
  push:
  pull_request:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        check: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request')
          && '["fast"]' || '["release", "model"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests mount disks and create network namespaces, which needs the privileges.
    container:
      image: swift:6.3-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # With the history, the fast tier lints only the Swift files and scripts that have changed.
          fetch-depth: 0

      # The checkout belongs to the runner's user, but the container runs as root.
      - run: git config --system --add safe.directory "$PWD"

      - if: matrix.check == 'fast'
        run: cluster/test --check-skips

      # The release tier installs Helm with micromamba.
      - if: matrix.check == 'release'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none

      - if: matrix.check == 'release'
        run: cluster/test --release --check-skips

      - if: matrix.check == 'model'
        run: cluster/dev/model

      - if: failure() && matrix.check != 'model'
        uses: actions/upload-artifact@v4
        with:
          name: test-results-${{ matrix.check }}
          path: .cluster/test-results
          include-hidden-files: true
