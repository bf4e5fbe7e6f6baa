name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      # The lab boots its nodes with systemd-nspawn: it needs mounts, cgroups and network namespaces.
      # Its overlay mounts cannot lie on the container's own overlay, hence the volumes.
      options: --privileged --init --cgroupns=host --volume /var/cache --volume /var/lib/pve-corosync-lab
    steps:
      - name: Install Git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests run earlier releases from the history
          persist-credentials: false
      - name: Run the tests
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run
