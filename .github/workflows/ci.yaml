name: CI
on:
  pull_request:
  push:
    branches: [main]
    tags: ['v*']
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      # The lab makes namespaces, cgroups and loop devices, and Podman's storage cannot lie on an overlay.
      # The build alone nearly fills a runner's disk, so its SDKs are deleted.
      options: >-
        --privileged --init --cgroupns=host --volume /dev:/dev --volume /tmp --volume /var/tmp --volume /var/lib/containers
        --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    steps:
      - run: rm -rf /unused/*/*
      - run: apt-get update && apt-get install -y ca-certificates git make && git config --system safe.directory "$PWD"
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false} # test/release builds an earlier commit
      - run: .ci/run
        env: {VULNDB: 'https://vuln.go.dev'}

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    container:
      image: debian:12 # the bytes depend on its zstd, gzip and tar
      options: --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    environment: release
    permissions:
      contents: write
    steps:
      - run: rm -rf /unused/*/*
      - run: apt-get update && apt-get install -y ca-certificates git make gh minisign && git config --system safe.directory "$PWD"
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - name: The tag is the changelog's version
        run: test "$GITHUB_REF_NAME" = "v$(configs/version.sh)"
      - run: make deps
      - name: Build and sign
        env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: |
          echo "${RELEASE_KEY:?set this secret to a minisign key without a password}" >/dev/shm/release.key
          env -u RELEASE_KEY make release KEY=/dev/shm/release.key
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: >
          gh release create "$GITHUB_REF_NAME" bin/release/* --draft --title "Rookery ${GITHUB_REF_NAME#v}"
          --notes "Read [the changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md) before you upgrade."
