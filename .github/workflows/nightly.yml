name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: [core, tools, examples, etcd, lambda, sql, sql-conformance, drivers, mongo, mongo-failovers, dynamodb, transports, outages, programs, programs-mongo, programs-recovery, compat, metrics]
    # These tests kill their servers, so scripts/services must start them from packages, which it installs as root on Debian.
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2 # for MongoDB and moto, which come from conda-forge
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: scripts/install-programs
      - run: make test-all PARTS=${{ matrix.part }}
        env:
          IDEM_TEST_REPORT: "1" # unlike a pull request, main needs a current conformance/REPORT.md

  # The other jobs get the newest MySQL, from Debian unstable.
  older-mysql:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        version: ["8.0.19", "8.4.2"]
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size=6g
    env:
      IDEM_MYSQL_VERSION: ${{ matrix.version }}
      IDEM_TEST_MORE: "1"
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: scripts/install-programs
      - run: scripts/services run mysql -- go test -count=1 -parallel=16 -timeout=45m ./drivers/sql/...

  # Users upgrade Go and their libraries without waiting for us, so find out first what that breaks.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:bookworm # the newest release of Go
      options: --init --shm-size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: scripts/install-programs
      - run: make newest >>"$GITHUB_STEP_SUMMARY"
      - run: .ci/step modules

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest
      - run: govulncheck work
