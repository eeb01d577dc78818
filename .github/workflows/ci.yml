# Checks a pull request. The jobs `lint`, `kernels`, `tests` and `labs` together are `make ci`.
# Only `tests` builds the release program, and it hands that on as an artifact.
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
    needs: tests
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
      - uses: actions/download-artifact@v4
        with:
          name: program
          path: .build/release
      - run: chmod +x .build/release/bored
      - run: make compare-builds BORED=.build/release/bored

  kernels:
    runs-on: ubuntu-24.04
    container: swift:6.3.1-bookworm
    timeout-minutes: 45
    steps:
      - run: sh -c "$PREPARE"
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: .ci/run ci-arm64 ci-gpu

  tests:
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3.1-bookworm
      # Tests and labs create namespaces, cgroups and loop devices.
      options: --init --privileged
    timeout-minutes: 90
    steps:
      - run: sh -c "$PREPARE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: .ci/run ci-tests
      - uses: actions/upload-artifact@v4
        with:
          name: program
          path: .build/release/bored
          include-hidden-files: true
          if-no-files-found: error

  labs:
    needs: tests
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3.1-bookworm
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
      - uses: actions/download-artifact@v4
        with:
          name: program
          path: .build/release
      - run: chmod +x .build/release/bored
      # The reference models come first, so that making them does not disturb the timing lab.
      - run: .ci/run reference-models labs BORED=.build/release/bored
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: lab-logs
          path: .build/*-logs
          include-hidden-files: true
