name: Soak
on:
  schedule:
    - cron: '17 1 * * 6'
  workflow_dispatch:
permissions:
  contents: read
concurrency: soak

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      # As in ci.yaml.
      options: >-
        --privileged --init --cgroupns=host --volume /dev:/dev --volume /tmp --volume /var/tmp --volume /var/lib/containers
        --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    steps:
      - run: rm -rf /unused/*/*
      - run: apt-get update && apt-get install -y ca-certificates git make && git config --system safe.directory "$PWD"
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false} # test/release builds earlier commits
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: make soak SHARD=${{ matrix.shard }}/${{ strategy.job-total }} FOR=3m
        timeout-minutes: 345 # a job has six hours, and the logs are still to be saved
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: 'soak-${{ matrix.shard }}', path: bin/soak}
