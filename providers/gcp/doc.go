// Package gcp runs proxies as Google Compute Engine VMs, using Google's REST client. Instance
// IDs have the form zones/<zone>/instances/<name>. The user guide is docs/providers/gcp.md.
package gcp
