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
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - {target: test-more RACE=1, go: stable}
          - {target: compat, go: stable}
          - {target: lint, go: stable}
          - {target: platforms, go: stable}
          - {target: test-oldest, go: "1.25"}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # make compat builds released commits, and on main checks the pin
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ matrix.go }}
          cache-dependency-path: "**/go.sum"
      # The shared servers run in Docker. Some tests start a Redis or an etcd of their own.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-server etcd-server
      - run: make ${{ matrix.target }}
      - run: make services-down
        if: always()
