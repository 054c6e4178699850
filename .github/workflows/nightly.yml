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
    timeout-minutes: 180
    # These tests kill their servers, so scripts/services must start them from packages, which it installs as root on Debian.
    container:
      image: golang:1.26-bookworm
      options: --init --shm-size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - run: apt-get update && apt-get install --yes --no-install-recommends nodejs chromium etcd-server
      - run: make test-all MONGO_SERVERS= # Debian has no MongoDB
      - run: make services-down
        if: always()

  # Without the workspace, each module is checked with the oldest libraries that a user can get.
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
      - run: GOWORK=off RELEASED=1 scripts/each-module govulncheck ./...

  test-mongo:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      # The shared servers run in Docker. Tests that kill servers start their own, with the programs of the image.
      - run: |
          docker create --name programs mongo:8.0-noble
          sudo docker cp programs:/usr/bin/mongod /usr/local/bin
          sudo docker cp programs:/usr/bin/mongos /usr/local/bin
      - run: make test-mongo
      - run: make services-down
        if: always()
