// Package kubelab runs real Kubernetes control planes on a Linux machine. Nodes are either
// simulated by kwok or run a kubelet and containerd in their own namespaces. A Docker engine can
// run in such namespaces too.
package kubelab
