// Package run tests "egressfleet run" on the real programs: with real clients against nginx, and through each of its
// endings on a fake cloud. Run it with `make test-run`.
package run
