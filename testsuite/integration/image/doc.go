// Package image tests the archive of `make image` by running it: under the Helm chart on a real
// kubelet, and as the worker of docker-compose.yaml on a Docker engine. Run it with `make test-image`.
//
// The chart's containers must not be root, must have a read-only root, and must have the chart's memory limits.
// Clients crawl through the gateway's Service without retries during a "helm upgrade" to a second image. No request
// may be lost, and the API's Service must refuse no connection.
//
// The Compose worker has that file's settings, mounts, limits and health check, but uses Temporal's development
// server.
package image
