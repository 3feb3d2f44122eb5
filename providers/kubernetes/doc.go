// Package kubernetes runs proxies as Squid Pods. The Pod is the only per-instance object: the
// marks are labels and annotations, and the Squid configuration is an annotation mounted through
// the downward API. Each namespace also gets an owner ConfigMap and a NetworkPolicy. The user
// guide is docs/providers/kubernetes.md.
package kubernetes
