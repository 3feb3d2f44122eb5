// Package runbooks runs the commands of the install, upgrade and rotation runbooks against the
// built binaries. Run it with `make test-runbooks`.
package runbooks
