package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"strings"
)

// chartRepository is the chart's default for image.repository.
const chartRepository = "ghcr.io/egressfleet/worker"

var (
	versionPattern = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+-]*$`)
	// namePattern matches [REGISTRY[:PORT]/]REPOSITORY:TAG, as the OCI distribution specification defines them.
	namePattern = regexp.MustCompile(`^([a-z0-9.-]+:[0-9]+/)?[a-z0-9]+(([./]|__?|-+)[a-z0-9]+)*:\w[\w.-]{0,127}$`)
)

// options are the variables of `make image`. Errors call them by those names.
type options struct {
	version string // VERSION
	arch    string // ARCH
	name    string // IMAGE
}

// resolve checks the options and fills in their defaults.
func (o options) resolve() (options, error) {
	o.version = cmp.Or(o.version, "devel")
	if !versionPattern.MatchString(o.version) {
		return o, fmt.Errorf("VERSION: %q is invalid; use letters, digits and .+-", o.version)
	}
	o.arch = cmp.Or(o.arch, runtime.GOARCH)
	if o.arch != "amd64" && o.arch != "arm64" {
		return o, fmt.Errorf("ARCH: %q is not supported; use amd64 or arm64", o.arch)
	}
	o.name = cmp.Or(o.name, chartRepository+":"+tagFor(o.version))
	if !namePattern.MatchString(o.name) {
		return o, fmt.Errorf("IMAGE: %q is invalid; use a lower-case repository and a tag, "+
			"such as registry.example/worker:1.2.3", o.name)
	}
	o.name = withRegistry(o.name)
	return o, nil
}

// tagFor returns the tag of a version. The chart's default tag has no leading v, and no tag may hold a plus.
func tagFor(version string) string {
	return strings.ReplaceAll(strings.TrimPrefix(version, "v"), "+", "_")
}

// withRegistry expands a short name as Docker and the kubelet do. containerd imports a name as it is, so
// the kubelet would not find the image under its short name.
func withRegistry(name string) string {
	first, _, hasSlash := strings.Cut(name, "/")
	switch {
	case !hasSlash:
		return "docker.io/library/" + name
	case first == "localhost" || strings.ContainsAny(first, ".:"):
		return name
	default:
		return "docker.io/" + name
	}
}
