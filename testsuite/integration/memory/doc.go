// Command memory checks that the worker manages 2,000 proxies in 128 MiB. It runs the static
// binary as the image does: unprivileged, on a read-only root and in a memory cgroup. The
// backend is gcefake with occasional faults.
//
// Run it with `make e2e-memory` as root on Linux. The last output line is the summary.
package main
