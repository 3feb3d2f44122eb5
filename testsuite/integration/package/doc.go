// Package packaging installs, upgrades and removes the .deb and the .rpm on a minimal Debian, which systemd-nspawn
// boots with its own systemd and no outside network. Run it as root with `make test-package`.
//
// The upgrade happens under traffic. The .rpm is installed with Debian's rpm, without a check of its dependencies.
// The suite also runs the systemd timer of docs/guides/nightly.md.
package packaging
