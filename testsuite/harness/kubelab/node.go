//go:build linux

package kubelab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	_ "embed"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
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
	Name string

	zone       string
	cluster    *Cluster
	number     int    // determines its addresses
	dir        string // data and logs
	holder     *program.Process
	pid        int // PID 1 of its namespaces, as seen from outside
	cgroup     cgroup
	components []*program.Process
}

// StartNode starts a real node and waits until it is schedulable. It requires Prepare, Isolated
// and a cluster listening on HostAddress. Stop the node before the cluster.
func (c *Cluster) StartNode(ctx context.Context, name, zone string) (*Node, error) {
	c.nodes++
	n := &Node{Name: name, cluster: c, number: c.nodes, dir: filepath.Join(c.opts.Dir, name)}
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

func (n *Node) start(ctx context.Context, zone string) (err error) {
	if os.Getenv(isolatedEnv) == "" {
		return errors.New("StartNode must run inside Isolated")
	}
	if err := os.MkdirAll(filepath.Join(n.dir, "cni"), 0o700); err != nil {
		return err
	}
	if n.cgroup, err = newCgroup(); err != nil {
		return err
	}
	archives, err := n.cluster.prepareImages(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(n.writeConfig(zone)...); err != nil {
		return err
	}
	if err := n.createNamespaces(ctx); err != nil {
		return err
	}
	if err := n.connect(ctx); err != nil {
		return err
	}
	return n.run(ctx, archives)
}

// holdScript is the node's PID 1. It mounts over the directories and sysctls that the node would
// otherwise change on the host.
//
//go:embed hold.sh
var holdScript string

// kubeletDir is short because Unix socket paths have a length limit.
const kubeletDir = "/run/kubelet"

func (n *Node) createNamespaces(ctx context.Context) (err error) {
	readyFile := filepath.Join(n.dir, "ready")
	n.holder, err = run(n.dir, "holder", unshare(holdScript, n.dir, kubeletDir).Args...)
	if err != nil {
		return err
	}
	err = n.holder.WaitUntil(ctx, startTimeout, func(context.Context) error { _, err := os.Stat(readyFile); return err })
	if err != nil {
		return err
	}
	outer := strconv.Itoa(n.holder.PID())
	text, err := os.ReadFile(filepath.Join("/proc", outer, "task", outer, "children")) //nolint:gosec // kernel interface
	if err != nil {
		return err
	}
	n.pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
	return err
}

// connect attaches the node to the bridge and adds a route to its Pods.
func (n *Node) connect(ctx context.Context) error {
	inNode := fmt.Sprintf("nsenter -t %d -n ", n.pid)
	return runCommands(ctx,
		fmt.Sprintf("ip link add %s type veth peer name eth0 netns %d", n.veth(), n.pid),
		"ip link set "+n.veth()+" master "+bridge+" up",
		inNode+"ip link set lo up", inNode+"ip addr add "+n.address()+"/16 dev eth0", inNode+"ip link set eth0 up",
		inNode+"ip route add default via "+HostAddress,
		"ip route replace "+n.podCIDR()+" via "+n.address())
}

func (n *Node) veth() string    { return "node" + strconv.Itoa(n.number) }
func (n *Node) address() string { return "10.99.0." + strconv.Itoa(n.number+1) }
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
		if err := n.ctr(ctx, "images", "import", tar); err != nil {
			return err
		}
	}
	_, err = n.startComponent("kubelet", n.cluster.program("kubelet"), "--config", n.file("kubelet.yaml"),
		"--kubeconfig", n.file("kubeconfig"), "--hostname-override", n.Name, "--node-ip", n.address(),
		"--root-dir", kubeletDir, "--cert-dir", n.file("kubelet-pki"),
		"--node-labels", corev1.LabelTopologyZone+"="+n.zone)
	return err
}

// startComponent starts a program in the node's namespaces.
func (n *Node) startComponent(name string, argv ...string) (*program.Process, error) {
	p, err := run(n.dir, name, append(n.enter(), argv...)...)
	if err == nil {
		n.components = append(n.components, p)
	}
	return p, err
}

func (n *Node) enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(n.pid), "-n", "-m", "-p", "--"}
}

func (n *Node) ctr(ctx context.Context, args ...string) error {
	return command(ctx, append(append(n.enter(), "ctr", "-n", "k8s.io"), args...)...)
}

func (n *Node) file(name string) string { return filepath.Join(n.dir, name) }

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
	if n == nil {
		return
	}
	if n.pid > 0 {
		_ = syscall.Kill(n.pid, syscall.SIGKILL) // may have exited already
		for _, p := range n.components {
			<-p.Exited()
		}
	}
	stop(n.holder)
	n.cgroup.remove()
}

func (n *Node) logTail() string {
	var all []string
	for _, p := range n.components {
		all = append(all, p.LogTail())
	}
	return strings.Join(all, "\n")
}

// runCommands runs space-separated command lines until one fails.
func runCommands(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := command(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}
