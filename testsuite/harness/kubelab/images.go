//go:build linux

package kubelab

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	_ "embed"

	"github.com/egressfleet/egressfleet/tools/image/oci"
)

const architecture = runtime.GOARCH

// These images are preloaded on every node and exist in no registry.
const (
	// SquidImage is Debian's squid, which reads /etc/squid/squid.conf.
	SquidImage = "egressfleet.test/squid:1"
	// ProxyImage is a minimal proxy that exhausts its memory on GET /oom. It is also installed
	// as "squid", and always listens on port 3128.
	ProxyImage = "egressfleet.test/proxy:1"
	pauseImage = "egressfleet.test/pause:1"
	// proxyUser is Debian's "proxy" account.
	proxyUser = "13:13"
)

// squidScript builds the squid root file system. Its text is part of the cache key.
//
//go:embed squid.sh
var squidScript string

const squidRelease = "bookworm"

// images holds the paths of the image archives.
type images struct{ squid, proxy, pause string }

// Prepare builds the squid image unless it is cached. It downloads Debian packages, so call it
// before Isolated.
func Prepare(ctx context.Context) error {
	dir, err := imageDir()
	if err != nil {
		return err
	}
	return withFileLock(filepath.Join(dir, "squid.lock"), func() error {
		squid := squidFile(dir)
		if _, err := os.Stat(squid); err == nil {
			return nil
		}
		started := time.Now()
		fmt.Fprintln(os.Stderr, "building the squid image from Debian packages (about two minutes, first run only)")
		if err := buildSquid(ctx, dir, squid); err != nil {
			return fmt.Errorf("building the squid image: %w", err)
		}
		fmt.Fprintf(os.Stderr, "built the squid image in %s\n", time.Since(started).Round(time.Second))
		return nil
	})
}

// imageDir returns the per-user image cache.
func imageDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "egressfleet", "images")
	return dir, os.MkdirAll(dir, 0o700)
}

func squidFile(dir string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{squidScript, squidRelease, SquidImage, architecture}, "\x00")))
	return filepath.Join(dir, "squid-"+hex.EncodeToString(sum[:12])+".tar")
}

const workDirPrefix = "unfinished-squid-"

// buildSquid writes the image to dest atomically. The caller holds the lock, so any existing
// work directory belongs to a killed build.
func buildSquid(ctx context.Context, dir, dest string) (err error) {
	stale, _ := filepath.Glob(filepath.Join(dir, workDirPrefix+"*"))
	for _, old := range stale {
		_ = os.RemoveAll(old) // retried by the next build
	}
	work, err := os.MkdirTemp(dir, workDirPrefix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	if err := squidLayer(ctx, work); err != nil {
		return err
	}
	built := filepath.Join(work, "image.tar")
	squid := labImage(SquidImage, filepath.Join(work, "layer.tar"), "/usr/sbin/squid", "-N", "-f", "/etc/squid/squid.conf")
	if err := squid.Write(built); err != nil {
		return err
	}
	return os.Rename(built, dest)
}

// squidLayer builds layer.tar in work. It uses new namespaces so that a killed build leaves no
// processes or mounts.
func squidLayer(ctx context.Context, work string) error {
	source := findMirror(ctx)
	argv := []string{
		"--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", squidScript, "sh", squidRelease, source.url, work,
	}
	cmd := exec.CommandContext(ctx, "unshare", argv...) //nolint:gosec // fixed command
	cmd.Env = append(os.Environ(), source.proxy...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("debootstrap of %s from %q: %w\n%s", squidRelease, source.url, err, tailOf(out))
	}
	return nil
}

func tailOf(out []byte) string { return strings.TrimSpace(string(out[max(0, len(out)-tailBytes):])) }

// buildImages builds the proxy and pause images in dir and locates the cached squid image.
func buildImages(ctx context.Context, root, dir string) (i images, err error) {
	cache, err := imageDir()
	if err != nil {
		return i, err
	}
	i = images{squid: squidFile(cache), proxy: filepath.Join(dir, "proxy.tar"), pause: filepath.Join(dir, "pause.tar")}
	if _, err := os.Stat(i.squid); err != nil {
		return i, fmt.Errorf("%w: Prepare was not called", err)
	}
	files, layer := filepath.Join(dir, "static"), filepath.Join(dir, "static.tar")
	args := []string{"build", "-trimpath", "-o", filepath.Join(files, "static"), "./testsuite/harness/kubelab/static"}
	build := exec.CommandContext(ctx, "go", args...) //nolint:gosec // fixed command
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return i, fmt.Errorf("go build ./testsuite/harness/kubelab/static: %w\n%s", err, out)
	}
	sbin := filepath.Join(files, "usr", "sbin")
	err = errors.Join(
		os.MkdirAll(sbin, 0o755), //nolint:gosec // the image's user is not the owner
		os.Symlink("/static", filepath.Join(sbin, "squid")),
		oci.WriteLayer(files, layer))
	if err != nil {
		return i, err
	}
	return i, errors.Join(
		labImage(ProxyImage, layer, "/static", "proxy").Write(i.proxy),
		labImage(pauseImage, layer, "/static", "pause").Write(i.pause))
}

func labImage(name, layer string, entrypoint ...string) oci.Image {
	return oci.Image{
		Name: name, Arch: architecture, Layer: layer,
		Config: oci.Config{User: proxyUser, Entrypoint: entrypoint, Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}},
	}
}

// withFileLock calls do while holding an exclusive lock on path.
func withFileLock(path string, do func() error) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600) //nolint:gosec // generated path
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return do()
}

// command runs a program and includes its output in any error.
func command(ctx context.Context, argv ...string) error {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput() //nolint:gosec // fixed command
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, out)
	}
	return nil
}
