// Command image builds the image of deploy/image/Dockerfile into an archive, without a container engine
// or a registry. `make image` runs it in the repository's root. See docs/operations/helm.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/tools/image/oci"
)

// rootFSScript writes the image's files, here and in the Dockerfile.
const rootFSScript = "deploy/image/rootfs.sh"

// config returns the settings of the Dockerfile's last stage.
func config() oci.Config {
	return oci.Config{
		// Docker adds this PATH to any image that has none, so both builds state it.
		Env:        []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
		User:       "65532:65532",
		WorkingDir: "/home/nonroot",
		Entrypoint: []string{"/worker"},
	}
}

func main() {
	var o options
	flag.StringVar(&o.version, "version", "", `version that the worker reports (default "devel")`)
	flag.StringVar(&o.arch, "arch", "", "amd64 or arm64 (default this machine's)")
	flag.StringVar(&o.name, "name", "", "name of the image (default the chart's repository, tagged with the version)")
	out := flag.String("o", "bin/image.tar", "archive to write")
	flag.Parse()
	if err := run(o, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(o options, out string) (err error) {
	if o, err = o.resolve(); err != nil {
		return err
	}
	if err := checkOutput(out); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := os.MkdirAll(filepath.Dir(out), 0o750); err != nil {
		return err
	}
	// The archive is written beside its destination and renamed, so a failed build leaves no partial one.
	work, err := os.MkdirTemp(filepath.Dir(out), ".image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()

	root := filepath.Join(work, "root")
	script := exec.CommandContext(ctx, rootFSScript, root, o.version, o.arch) //nolint:gosec // validated by resolve
	script.Stderr = os.Stderr
	if err := script.Run(); err != nil {
		return fmt.Errorf("%s: %w", rootFSScript, err)
	}
	image := oci.Image{Name: o.name, Arch: o.arch, Layer: filepath.Join(work, "layer.tar"), Config: config()}
	if err := oci.WriteLayer(root, image.Layer); err != nil {
		return err
	}
	archive := filepath.Join(work, "image.tar")
	if err := image.Write(archive); err != nil {
		return err
	}
	if err := os.Rename(archive, out); err != nil {
		return err
	}
	_, err = fmt.Fprintf(os.Stdout, "wrote %s: %s for linux/%s\n", out, o.name, o.arch)
	return err
}

// checkOutput rejects a destination that would otherwise fail only at the rename, after minutes of building.
func checkOutput(out string) error {
	_, file := filepath.Split(out)
	info, err := os.Stat(out)
	isDirectory := err == nil && info.IsDir()
	if file == "" || isDirectory {
		return fmt.Errorf("IMAGE_FILE: %q does not name a file; use a path such as bin/image.tar", out)
	}
	return nil
}
