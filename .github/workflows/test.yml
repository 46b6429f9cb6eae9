# This workflow has never run. It only calls .ci/run.
name: test
on: [push, pull_request]
jobs:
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
      - run: .ci/run
