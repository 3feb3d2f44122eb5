// Package local runs each instance as a forward-proxy process on a loopback address, for
// development and CI on Linux and macOS. The process is the worker's own binary, whose main
// function must call Main when its first argument is Command. See docs/providers/local.md for
// set-up.
//
// An instance is a directory <dir>/<provider>/instances/<name> containing:
//
//	record.json  marks, placement, address, port and times; written before the process starts
//	alive        locked by the running process; holds its PID, then "ready"
//	login        a salted hash of the login, if there is one; never the password
//	log          the process's stdout and stderr
//
// The flock on the alive file determines liveness. Unlike a PID it cannot be reused, and the
// kernel releases it however the process exits. The parent takes the lock and the child inherits
// it, so there is no gap at start-up. All other locks are flocks on directories, which lets
// several workers share one dir.
//
// Proxy processes survive worker upgrades, so these files and the inherited descriptors must
// stay compatible between releases.
package local
