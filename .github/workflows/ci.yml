name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * *"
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
        part: [unit contract, functional, integration, lab trixie, lab bookworm]
    uses: ./.github/workflows/part.yml
    with:
      arguments: ${{ matrix.part }}
      minutes: 45

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        part: [unit, functional, integration, contract, lab]
        release: [trixie, bookworm]
        exclude:
          - {part: contract, release: bookworm} # it runs once, with the machine's own Corosync
    uses: ./.github/workflows/part.yml
    with:
      arguments: nightly ${{ matrix.part }} ${{ matrix.release }}
      minutes: 240
