# How `make packages` makes the .deb and the .rpm (https://nfpm.goreleaser.com).
name: rookery
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
section: admin
maintainer: Rookery <noreply@rundigitalplatform.com>
description: |
  A cluster without a master.
  Makes a few machines one cluster that runs Podman pods and speaks the Kubernetes API.
homepage: https://github.com/rundigitalplatform/rookery
license: Apache-2.0
contents:
  - {src: "${STAGE}/rookery", dst: /usr/bin/rookery, expand: true, file_info: {mode: 0755}}
  - {src: "${STAGE}/rookery.service", dst: /usr/lib/systemd/system/rookery.service, expand: true, file_info: {mode: 0644}}
  - {src: configs/podman-log.conf, dst: /usr/lib/systemd/system/podman.service.d/10-rookery.conf, file_info: {mode: 0644}}
  - {src: configs/logind.conf, dst: /usr/lib/systemd/logind.conf.d/zz-rookery.conf, file_info: {mode: 0644}}
  - {src: configs/rookery.yaml, dst: /etc/rookery/config.yaml, type: "config|noreplace", file_info: {mode: 0600}}
  - {src: "${STAGE}/doc/", dst: /usr/share/doc/rookery/, type: tree, expand: true}
  - {src: LICENSE, dst: /usr/share/doc/rookery/copyright, file_info: {mode: 0644}, packager: deb}
  - {src: "${STAGE}/man/", dst: /usr/share/man/man8/, type: tree, expand: true}
  - {src: "${STAGE}/completion.bash", dst: /usr/share/bash-completion/completions/rookery, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/completion.zsh", dst: /usr/share/zsh/vendor-completions/_rookery, expand: true, file_info: {mode: 0644}, packager: deb}
  - {src: "${STAGE}/completion.zsh", dst: /usr/share/zsh/site-functions/_rookery, expand: true, file_info: {mode: 0644}, packager: rpm}
  - {src: "${STAGE}/completion.fish", dst: /usr/share/fish/vendor_completions.d/rookery.fish, expand: true, file_info: {mode: 0644}}
scripts:
  postinstall: configs/packages/postinstall.sh
  preremove: configs/packages/preremove.sh
  postremove: configs/packages/postremove.sh
rpm:
  buildhost: localhost # the default differs between machines
overrides:
  deb:
    depends: [podman, "runc | crun", conmon, catatonit, nftables, iproute2]
    recommends: [btrfs-progs, nfs-common, cifs-utils, restic]
  rpm:
    # No catatonit: podman has or requires it, and RHEL 9 has that package only in its repository CRB.
    depends: [podman, conmon, nftables, iproute]
    recommends: [nfs-utils, cifs-utils, restic]
