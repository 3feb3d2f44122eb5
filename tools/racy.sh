#!/bin/sh
# Prints those of the given packages that `make test-race` runs. `make test-race-all` runs the others too.
#
# A package is printed if its code or its tests start a goroutine or import a package of synchronisation, unless its tests
# link one of the SDKs that take minutes to compile for the race detector, or it is among the slow ones below.
set -eu

concurrent='^[[:space:]]*go [a-zA-Z]|"(sync|sync/atomic|golang.org/x/sync/.*)"$'
large_sdk='aws-sdk-go-v2/service/ec2|cloud.google.com/go/compute/apiv1|k8s.io/api/'
# The backends, the test kit and the workflows, and four packages that take half a minute or more each.
slow='^./(providers/(digitalocean|hetzner|kvm|local)|testsuite|workflows)'
slow="$slow|/(api/server|fleet/internal/watch|gateway/proxylist|gateway/sitestats)\$"

module=$(go list -m)
listing=$(go list -test -f '{{.ImportPath}} {{.Deps}}' "$@")
echo "$listing" | grep -Ev "$large_sdk" | sed -n "s|^$module\(/[^ ]*\)\.test .*|.\1|p" | while read -r dir; do
	if ! echo "$dir" | grep -Eq "$slow" && grep -Eq "$concurrent" "$dir"/*.go; then
		echo "$dir"
	fi
done
