// Package clouds runs Pools on the fakes of the cloud providers, with a real worker, a real Temporal
// server and the production poll intervals. Run it with `make test-clouds test-droplets`.
package clouds
