// Package runbooks runs the commands of the install, upgrade and rotation runbooks, and of the move from
// a folder to a cluster, against the built binaries. Run it with `make test-runbooks`.
package runbooks
