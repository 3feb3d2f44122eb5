//go:build integration && linux

package image

import (
	"crypto/x509"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/tools/image/oci"
)

func TestArchive_IsReproducible(t *testing.T) {
	second := filepath.Join(t.TempDir(), "another name.tar")
	run(t, "sh", "-c", `umask 077; TZ=Pacific/Auckland GOAMD64=v2 GOFLAGS=-tags=other exec "$@"`, "sh",
		"make", "-C", repoPath(t, "."), "image", "VERSION="+oldVersion, "IMAGE_FILE="+second)
	run(t, "cmp", imageOf(t, oldVersion), second)
}

// unpack copies the image with skopeo, which verifies its digests, and returns its root directory.
func unpack(t *testing.T, source string) string {
	t.Helper()
	blobs, root := t.TempDir(), t.TempDir()
	run(t, "skopeo", "copy", source, "dir:"+blobs)
	var manifest struct{ Layers []struct{ Digest string } }
	require.NoError(t, json.Unmarshal([]byte(read(t, filepath.Join(blobs, "manifest.json"))), &manifest))
	for _, layer := range manifest.Layers {
		run(t, "tar", "-C", root, "-xpf", filepath.Join(blobs, strings.TrimPrefix(layer.Digest, "sha256:")))
	}
	return root
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func TestArchive_HoldsWorkerRootsAndNotices(t *testing.T) {
	root := unpack(t, "oci-archive:"+imageOf(t, oldVersion))
	require.Equal(t, oldVersion+"\n", run(t, filepath.Join(root, "worker"), "version"))

	roots := read(t, filepath.Join(root, "etc/ssl/certs/ca-certificates.crt"))
	require.True(t, x509.NewCertPool().AppendCertsFromPEM([]byte(roots)))
	require.Greater(t, strings.Count(roots, "BEGIN CERTIFICATE"), 50)

	doc := filepath.Join(root, "usr/share/doc/egressfleet")
	require.Equal(t, read(t, repoPath(t, "LICENSE")), read(t, filepath.Join(doc, "LICENSE")))
	notices := read(t, filepath.Join(doc, "THIRD_PARTY_LICENCES"))
	for _, want := range []string{"==> Go standard library <==", "==> go.temporal.io/sdk@", "Mozilla's NSS"} {
		require.Contains(t, notices, want)
	}
}

// The Dockerfile's first stage needs an image from a registry. It only runs rootfs.sh, as a test of
// tools/image requires, so this test gives Docker that script's output and builds the last stage.
func TestArchive_EqualsDockerfilesLastStage(t *testing.T) {
	d := newDocker(t)
	archive := imageOf(t, oldVersion)
	context := t.TempDir()
	root := unpack(t, "docker-archive:"+archive)
	require.NoError(t, os.Rename(root, filepath.Join(context, "rootfs")))
	_, lastStage, found := strings.Cut(read(t, repoPath(t, "deploy/image/Dockerfile")), "\nFROM scratch\n")
	require.True(t, found)
	write(t, filepath.Join(context, "Dockerfile"), "FROM scratch AS build\nCOPY rootfs /rootfs\nFROM scratch\n"+lastStage)
	d.client("docker", "build", "--tag", "built", context)
	built := filepath.Join(t.TempDir(), "built.tar")
	d.client("docker", "save", "--output", built, "built")

	require.Equal(t, configOf(t, archive), configOf(t, built))
	require.Equal(t, listing(t, archive), listing(t, built))
}

// configOf returns the settings with which a runtime starts an image.
func configOf(t *testing.T, archive string) oci.Config {
	t.Helper()
	var image struct{ Config oci.Config }
	require.NoError(t, json.Unmarshal([]byte(run(t, "skopeo", "inspect", "--config", "docker-archive:"+archive)), &image))
	return image.Config
}

// listing returns the mode, owner and checksum of each file in an image.
func listing(t *testing.T, archive string) string {
	t.Helper()
	const script = `cd "$1" && find . -mindepth 1 -printf '%p %M %U:%G\n' -type f -exec sha256sum {} + | sort`
	return run(t, "sh", "-c", script, "sh", unpack(t, "docker-archive:"+archive))
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// docker is an engine that fails the test on any error.
type docker struct {
	*kubelab.Docker

	t *testing.T
}

func newDocker(t *testing.T) docker {
	t.Helper()
	engine, err := kubelab.StartDocker(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(engine.Stop)
	return docker{Docker: engine, t: t}
}

// client runs a client of the engine and returns its trimmed output.
func (d docker) client(argv ...string) string {
	d.t.Helper()
	out, err := d.Client(d.t.Context(), argv...)
	require.NoError(d.t, err)
	return strings.TrimSpace(out)
}
