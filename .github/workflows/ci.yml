name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        command: [RACE=1 .ci/step modules, .ci/step compat, make lint, make platforms]
    # As root on Debian, the servers and their clients come from the same packages, so pg_dump fits its server.
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compat step builds the previous release, and on main checks the pin
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2 # for MongoDB and moto, which come from conda-forge
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: scripts/install-programs
      - run: ${{ matrix.command }}
      - run: make services-down
        if: always()
