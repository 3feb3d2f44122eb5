//go:build linux

package kubelab

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
)

// Image is a single-layer container image.
type Image struct {
	Ref        string // NAME:TAG
	Entrypoint []string
	User       string // UID:GID; root if empty
	Layer      string // path of a tar of the whole file system
}

// blob is an OCI descriptor and, for JSON blobs, its content.
type blob struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int64             `json:"size"`
	Annotations map[string]string `json:"annotations,omitempty"`
	text        []byte
}

const oci = "application/vnd.oci.image."

// Write writes an image as a tar in the OCI layout, which containerd imports.
func (i Image) Write(path string) (err error) {
	layer, err := digest(i.Layer)
	if err != nil {
		return err
	}
	config := jsonBlob("config.v1+json", map[string]any{
		"architecture": architecture, "os": "linux",
		"config": map[string]any{
			"Entrypoint": i.Entrypoint, "User": i.User, "Env": []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
		},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{layer.Digest}},
	})
	manifest := jsonBlob("manifest.v1+json", map[string]any{
		"schemaVersion": 2, "mediaType": oci + "manifest.v1+json", "config": config, "layers": []blob{layer},
	})
	manifest.Annotations = map[string]string{"io.containerd.image.name": i.Ref}
	index := jsonBlob("index.v1+json", map[string]any{"schemaVersion": 2, "manifests": []blob{manifest}})
	out, err := os.Create(path) //nolint:gosec // path from the test
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	archive := tar.NewWriter(out)
	return errors.Join(
		put(archive, "oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)), put(archive, "index.json", index.text),
		put(archive, config.path(), config.text), put(archive, manifest.path(), manifest.text),
		putFile(archive, layer.path(), i.Layer), archive.Close())
}

func (b blob) path() string { return "blobs/sha256/" + b.Digest[len("sha256:"):] }

func jsonBlob(kind string, content any) blob {
	text, err := json.Marshal(content)
	if err != nil {
		panic(err) // callers pass only plain maps
	}
	sum := sha256.Sum256(text)
	return blob{
		MediaType: oci + kind, Digest: "sha256:" + hex.EncodeToString(sum[:]), Size: int64(len(text)), text: text,
	}
}

func digest(path string) (b blob, err error) {
	f, err := os.Open(path) //nolint:gosec // path from the test
	if err != nil {
		return b, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := sha256.New()
	size, err := io.Copy(sum, f)
	return blob{
		MediaType: oci + "layer.v1.tar", Digest: "sha256:" + hex.EncodeToString(sum.Sum(nil)), Size: size,
	}, err
}

func put(archive *tar.Writer, name string, text []byte) error {
	err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))})
	if err != nil {
		return err
	}
	_, err = archive.Write(text)
	return err
}

func putFile(archive *tar.Writer, name, path string) (err error) {
	f, err := os.Open(path) //nolint:gosec // path from the test
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	header := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), Size: info.Size()}
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}
