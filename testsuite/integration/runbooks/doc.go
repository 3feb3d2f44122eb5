// Package runbooks runs the commands of the upgrade and rotation runbooks, of a cluster's first worker and its removal,
// and of the move from a folder to a cluster, against the built binaries. Run it with `make test-runbooks`.
package runbooks
