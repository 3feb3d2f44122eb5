// Package image tests the archive of `make image` by running it: under the Helm chart on a real
// kubelet, and as the worker of docker-compose.yaml on a Docker engine. Run it with `make test-image`.
package image
