# Describes the .deb and the .rpm. tools/release.sh runs nfpm in a copy of this folder, to which it adds usr/, as
# tools/install.sh lays it out, and completions/. See docs/internals/releasing.md.
name: egressfleet
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none # release.sh has already converted it
release: "1"
section: net
maintainer: The egressfleet authors
homepage: https://github.com/egressfleet/egressfleet
license: Apache-2.0
description: |
  fleet of forward proxies for crawlers
  egressfleet creates, checks and rotates forward proxies in your own cloud
  accounts, and offers them to crawlers behind one gateway. This package has
  the CLI, the worker, a Temporal server and a systemd unit.
mtime: 2000-01-01T00:00:00Z # for reproducibility

# The fleet folder is not listed here, so that no package manager ever deletes it or changes its owner.
contents:
  - src: usr
    dst: /usr
    type: tree
  - src: egressfleet.service
    dst: /usr/lib/systemd/system/egressfleet.service
  - src: completions/bash
    dst: /usr/share/bash-completion/completions/egressfleet
  - src: completions/fish
    dst: /usr/share/fish/vendor_completions.d/egressfleet.fish
  - src: completions/zsh
    dst: /usr/share/zsh/vendor-completions/_egressfleet
    packager: deb
  - src: completions/zsh
    dst: /usr/share/zsh/site-functions/_egressfleet
    packager: rpm
  - src: usr/share/doc/egressfleet/LICENSE
    dst: /usr/share/doc/egressfleet/copyright
    packager: deb
  - src: needrestart.conf
    dst: /etc/needrestart/conf.d/egressfleet.conf
    type: config
    packager: deb

scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh

overrides:
  deb:
    depends: [ca-certificates, passwd]
  rpm:
    depends: [ca-certificates, /usr/sbin/useradd]

# gzip takes several times as long on these 370 MB. zstd needs Debian 12, Ubuntu 18.04 or RHEL 8.
deb:
  compression: zstd
rpm:
  compression: zstd
  buildhost: localhost # for reproducibility
