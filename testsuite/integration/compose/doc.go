// Package compose checks docker-compose.yaml without a container engine: its schema, mounts,
// ports, dependencies and worker configuration.
package compose
