name: One part of the tests

on:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of tests/run
        type: string
        required: true
      minutes:
        description: The time limit
        type: number
        required: true
      image:
        description: The container, which must be a Debian 12 with the Python of these tests
        type: string
        default: python:3.15-slim-bookworm

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: ${{ inputs.image }}
      # The lab boots its nodes with systemd-nspawn: it needs mounts, cgroups and network namespaces.
      # Its overlay mounts cannot lie on the container's own overlay, hence the volumes.
      options: --privileged --init --cgroupns=host --volume /var/cache --volume /var/lib/pve-corosync-lab
    steps:
      - name: Install Git and Debian's Python
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git python3
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests run earlier releases from the history
          persist-credentials: false
      - name: Run the tests
        env:
          ARGUMENTS: ${{ inputs.arguments }}
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          # shellcheck disable=SC2086 # several words
          tests/run $ARGUMENTS
