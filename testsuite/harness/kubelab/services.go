//go:build linux

package kubelab

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const serviceRange = "10.96.0.0/16"

// HostName resolves to HostAddress in a cluster with Services, and in the containers of a Docker engine.
const HostName = "site.test"

// dnsFile configures CoreDNS. It forwards nothing, so no lookup leaves the lab.
const dnsFile = `. {
	bind %[1]s
	hosts /dev/null {
		%[1]s %[2]s
		fallthrough
	}
	%[3]s
}
`

// kubeProxyFile zeroes the conntrack settings so that kube-proxy leaves the host's limits alone.
const kubeProxyFile = `apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
clientConnection: {kubeconfig: %s}
hostnameOverride: %s
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
`

// startDNS starts CoreDNS on HostAddress. plugin is added to its configuration, and may be empty.
func startDNS(ctx context.Context, dir, plugin string) (*program.Process, error) {
	file := filepath.Join(dir, "Corefile")
	if err := os.WriteFile(file, fmt.Appendf(nil, dnsFile, HostAddress, HostName, plugin), 0o600); err != nil {
		return nil, err
	}
	dns, err := run(dir, "coredns", "coredns", "-conf", file)
	if err != nil {
		return nil, fmt.Errorf("%w; `.ci/full image` installs it", err)
	}
	if err := dns.WaitUntil(ctx, startTimeout, program.Listening(net.JoinHostPort(HostAddress, "53"))); err != nil {
		stop(dns)
		return nil, err
	}
	return dns, nil
}

func (c *Cluster) startClusterDNS(ctx context.Context) error {
	if !c.opts.Services {
		return nil
	}
	plugin := fmt.Sprintf("kubernetes cluster.local {\nkubeconfig %s kubelab\n}", c.AdminFile())
	dns, err := startDNS(ctx, c.opts.Dir, plugin)
	if err == nil {
		c.components = append(c.components, dns)
	}
	return err
}

// startKubeProxy also routes the test's own connections to Services through this node.
func (n *Node) startKubeProxy(ctx context.Context) error {
	if !n.cluster.opts.Services {
		return nil
	}
	file := n.file("kube-proxy.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, kubeProxyFile, n.cluster.AdminFile(), n.Name), 0o600); err != nil {
		return err
	}
	if _, err := n.startComponent("kube-proxy", n.cluster.program("kube-proxy"), "--config", file); err != nil {
		return err
	}
	return runCommands(ctx, "ip route replace "+serviceRange+" via "+n.address())
}
