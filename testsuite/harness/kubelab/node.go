//go:build linux

package kubelab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// HostAddress is the address at which nodes reach the API server and the test process.
const HostAddress = "10.99.0.1"

// bridge connects the nodes' veth pairs.
const bridge = "nodes"

// NodeRange and PodRange contain all node and Pod addresses.
const (
	NodeRange = "10.99.0.0/16"
	PodRange  = "10.244.0.0/16"
)

// Node runs a kubelet, containerd and runc in their own namespaces.
type Node struct {
	machine

	Name string

	zone    string
	cluster *Cluster
}

// StartNode starts a real node and waits until it is schedulable. It requires Prepare, Isolated
// and a cluster listening on HostAddress. Stop the node before the cluster.
func (c *Cluster) StartNode(ctx context.Context, name, zone string) (*Node, error) {
	c.nodes++
	n := &Node{Name: name, cluster: c, machine: machine{number: c.nodes, dir: filepath.Join(c.opts.Dir, name)}}
	err := n.start(ctx, zone)
	if err == nil {
		err = c.WaitNode(ctx, name)
	}
	if err != nil {
		n.Stop()
		return nil, fmt.Errorf("node %s: %w\n%s", name, err, n.logTail())
	}
	return n, nil
}

func (n *Node) start(ctx context.Context, zone string) error {
	if err := n.boot(ctx); err != nil {
		return err
	}
	if err := runCommands(ctx, "ip route replace "+n.podCIDR()+" via "+n.address()); err != nil {
		return err
	}
	if err := os.MkdirAll(n.file("cni"), 0o700); err != nil {
		return err
	}
	archives, err := n.cluster.prepareImages(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(n.writeConfig(zone)...); err != nil {
		return err
	}
	if err := n.run(ctx, archives); err != nil {
		return err
	}
	return n.startKubeProxy(ctx)
}

func (n *Node) podCIDR() string { return fmt.Sprintf("10.244.%d.0/24", n.number) }

// run starts containerd, imports the images and starts the kubelet.
func (n *Node) run(ctx context.Context, archives images) error {
	containerd, err := n.startComponent("containerd", "containerd", "--config", n.file("containerd.toml"))
	if err != nil {
		return fmt.Errorf("%w; on Debian: apt-get install -y --no-install-recommends containerd runc "+
			"containernetworking-plugins", err)
	}
	err = containerd.WaitUntil(ctx, startTimeout, func(ctx context.Context) error { return n.ctr(ctx, "version") })
	if err != nil {
		return err
	}
	for _, tar := range []string{archives.pause, archives.proxy, archives.squid} {
		if err := n.Import(ctx, tar); err != nil {
			return err
		}
	}
	_, err = n.startComponent("kubelet", n.cluster.program("kubelet"), "--config", n.file("kubelet.yaml"),
		"--kubeconfig", n.file("kubeconfig"), "--hostname-override", n.Name, "--node-ip", n.address(),
		"--root-dir", kubeletDir, "--cert-dir", n.file("kubelet-pki"),
		"--node-labels", corev1.LabelTopologyZone+"="+n.zone)
	return err
}

func (n *Node) ctr(ctx context.Context, args ...string) error {
	_, err := n.Run(ctx, append([]string{"ctr", "-n", "k8s.io"}, args...)...)
	return err
}

// Import makes the image in an archive available to the node's Pods.
func (n *Node) Import(ctx context.Context, archive string) error {
	return n.ctr(ctx, "images", "import", archive)
}

// ContainerDir returns the /proc directory of a container's main process. id is the ContainerID in
// the Pod's status.
func (n *Node) ContainerDir(ctx context.Context, id string) (string, error) {
	tasks, err := n.Run(ctx, "ctr", "-n", "k8s.io", "tasks", "list")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(tasks) {
		columns := strings.Fields(line) // TASK PID STATUS
		if len(columns) > 1 && "containerd://"+columns[0] == id {
			return n.ProcessDir(columns[1]), nil
		}
	}
	return "", fmt.Errorf("container %s does not run on %s", id, n.Name)
}

// Disconnect takes the node off the network. Its processes keep running.
func (n *Node) Disconnect(ctx context.Context) error {
	return runCommands(ctx, "ip link set "+n.veth()+" down")
}

// Reconnect undoes Disconnect.
func (n *Node) Reconnect(ctx context.Context) error {
	return runCommands(ctx, "ip link set "+n.veth()+" up")
}

// KillContainer kills a container's main process. id is the ContainerID in the Pod's status.
func (n *Node) KillContainer(ctx context.Context, id string) error {
	return n.ctr(ctx, "tasks", "kill", "--signal", "SIGKILL", strings.TrimPrefix(id, "containerd://"))
}

// Stop kills every process on the node. Its API objects remain.
func (n *Node) Stop() {
	if n != nil {
		n.stop()
	}
}
