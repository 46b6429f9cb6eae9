# This workflow passes actionlint, but has never run on GitHub.
name: test
on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # Runs `make tidy`, `make test` and `make test-system`.
  test:
    strategy:
      fail-fast: false
      matrix:
        image: ["debian:12", "debian:13"]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: ${{ matrix.image }}
      options: --privileged  # The tests with the label net create network namespaces.
    steps:
      - run: apt-get update && apt-get install -y git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # `make tidy` finds the new files in the history.
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run

  # These checks take too long for each push, so they run weekly and on demand.
  slow:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        target: [soak, swarm, mutants, sanitize-address, sanitize-thread, check-upgrade]
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container:
      image: debian:12
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # check-upgrade builds an earlier commit.
      - run: git config --global --add safe.directory "$PWD"
      - run: make ${{ matrix.target }}
