name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * 1-6"
    - cron: "17 1 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Together, the parts of a push are what .ci/run runs on one machine.
  tests:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        part: [unit contract, functional, integration, lab]
    uses: ./.github/workflows/part.yml
    with:
      arguments: ${{ matrix.part }}
      minutes: 60

  # Each of the six nights also plays its own sixth of the weekly cases.
  nightly:
    if: github.event.schedule == '17 1 * * 1-6' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/part.yml
    with:
      arguments: nightly trixie bookworm
      minutes: 300

  # Salt 3008's own packages bring Python 3.14.
  nightly-python:
    if: github.event.schedule == '17 1 * * 1-6' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/part.yml
    with:
      arguments: nightly python3.14
      image: python:3.14-slim-bookworm
      minutes: 20

  weekly:
    if: github.event.schedule == '17 1 * * 0'
    strategy:
      fail-fast: false
      matrix:
        part: [unit, functional, integration, contract, lab]
        release: [trixie, bookworm]
        exclude:
          - {part: contract, release: bookworm} # it runs once, with the machine's own Corosync
    uses: ./.github/workflows/part.yml
    with:
      arguments: weekly ${{ matrix.part }} ${{ matrix.release }}
      minutes: 240

  benchmarks:
    if: github.event.schedule == '17 1 * * 0'
    uses: ./.github/workflows/part.yml
    with:
      arguments: benchmarks
      minutes: 45
