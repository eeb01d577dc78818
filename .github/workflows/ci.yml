# Checks a pull request. The jobs `lint` and `release-build` together are `make ci`.
name: CI
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  # In a container, the checkout belongs to another user.
  PREPARE: >-
    git config --system --add safe.directory '*' && apt-get update &&
    apt-get install --yes --no-install-recommends make bzip2 python3-venv
jobs:
  lint:
    runs-on: ubuntu-24.04
    container: swift:6.3.1-bookworm
    timeout-minutes: 15
    steps:
      - run: sh -c "$PREPARE"
      - uses: actions/checkout@v4
      - run: make ci-lint

  # The README's commands, without the optional tools. Tests that need those may be skipped.
  debug-build:
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3.1-bookworm
      options: --init
    timeout-minutes: 60
    steps:
      - run: sh -c "$PREPARE"
      - uses: actions/checkout@v4
      - run: make demo
      - run: CI=false make test
      - run: make compare-builds

  release-build:
    strategy:
      fail-fast: false
      matrix:
        target: [ci-arm64, ci-gpu, ci-tests, ci-labs]
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3.1-bookworm
      # The labs create namespaces, cgroups and loop devices.
      options: --init --privileged
    timeout-minutes: 90
    steps:
      - run: sh -c "$PREPARE"
      - uses: actions/checkout@v4
        with:
          # The upgrade tests package earlier commits.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: .ci/run ${{ matrix.target }}
