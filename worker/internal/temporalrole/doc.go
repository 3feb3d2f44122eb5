// Package temporalrole has the two roles of a worker that take tasks from Temporal.
//
// Role is the role "worker". It runs every workflow and activity, creates the schedules, and keeps the providers'
// firewalls. Outside is the role "outside", which only probes for open proxies, and needs no backend credentials.
//
// Both start in two steps. Prepare sets up the namespace, and is safe beside a predecessor. Start takes tasks.
package temporalrole
