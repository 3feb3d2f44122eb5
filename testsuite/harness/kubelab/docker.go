//go:build linux

package kubelab

import (
	"context"
	"fmt"
	"os"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	// dockerMachine is a machine number that no node has.
	dockerMachine = 200
	// dockerSocket exists only in the machine's own /run, so a client cannot reach another engine by mistake.
	dockerSocket = "unix:///run/kubelab-docker.sock"
)

// Docker is a Docker engine in its own namespaces. It can reach no registry.
type Docker struct {
	machine

	dns *program.Process
}

// StartDocker starts an engine that keeps its data and logs in dir. It requires Isolated. The caller
// must call Stop. On error nothing is left running.
func StartDocker(ctx context.Context, dir string) (*Docker, error) {
	d := &Docker{machine: machine{number: dockerMachine, dir: dir}}
	if err := d.start(ctx); err != nil {
		d.Stop()
		return nil, fmt.Errorf("starting Docker: %w", err)
	}
	return d, nil
}

func (d *Docker) start(ctx context.Context) (err error) {
	if err := d.boot(ctx); err != nil {
		return err
	}
	if d.dns, err = startDNS(ctx, d.dir, ""); err != nil {
		return err
	}
	// The engine would read the host's daemon.json, and write a key beside it.
	if _, err := d.Run(ctx, "sh", "-c", "test ! -d /etc/docker || mount -t tmpfs docker /etc/docker"); err != nil {
		return err
	}
	if err := os.Mkdir(d.file("client"), 0o700); err != nil {
		return err
	}
	engine, err := d.startComponent("dockerd", "dockerd", "--host", dockerSocket, "--data-root", d.file("data"),
		"--dns", HostAddress, "--exec-opt", "native.cgroupdriver=cgroupfs", "--cgroup-parent", "/"+d.cgroup.name)
	if err != nil {
		return err
	}
	return engine.WaitUntil(ctx, startTimeout, func(ctx context.Context) error {
		_, err := d.Client(ctx, "docker", "version")
		return err
	})
}

// Client is like Run for a program that talks to the engine, such as docker or docker-compose.
func (d *Docker) Client(ctx context.Context, argv ...string) (string, error) {
	env := []string{"env", "-i", "PATH=" + os.Getenv("PATH"), "HOME=" + d.file("client"), "DOCKER_HOST=" + dockerSocket}
	return d.Run(ctx, append(env, argv...)...)
}

// Stop kills the engine and its containers.
func (d *Docker) Stop() {
	d.stop()
	stop(d.dns)
}
