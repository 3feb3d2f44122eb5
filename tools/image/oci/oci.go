// Package oci writes a single-layer container image as an archive, without a container engine.
//
// The archive is an OCI image layout that also has the manifest.json of `docker save`, because Docker
// before version 25 reads only that. The same input always gives the same bytes.
package oci

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"time"
)

// Image is a Linux container image with one layer.
type Image struct {
	Name   string // REGISTRY/REPOSITORY:TAG; the kubelet does not find an imported image without its registry
	Arch   string // as in GOARCH
	Layer  string // path of a tar of the whole file system
	Config Config
}

// Config says how a runtime starts the image.
type Config struct {
	User       string   `json:"User,omitempty"` // UID:GID; root if empty
	Env        []string `json:"Env,omitempty"`
	Entrypoint []string `json:"Entrypoint,omitempty"`
	WorkingDir string   `json:"WorkingDir,omitempty"`
}

// The documents of https://github.com/opencontainers/image-spec, with only the fields in use.
type (
	descriptor struct {
		MediaType   string            `json:"mediaType"`
		Digest      string            `json:"digest"`
		Size        int64             `json:"size"`
		Annotations map[string]string `json:"annotations,omitempty"`
	}
	imageConfig struct {
		Created      time.Time `json:"created"`
		Architecture string    `json:"architecture"`
		OS           string    `json:"os"`
		Config       Config    `json:"config"`
		RootFS       rootFS    `json:"rootfs"`
	}
	rootFS struct {
		Type    string   `json:"type"`
		DiffIDs []string `json:"diff_ids"`
	}
	manifest struct {
		SchemaVersion int          `json:"schemaVersion"`
		MediaType     string       `json:"mediaType"`
		Config        descriptor   `json:"config"`
		Layers        []descriptor `json:"layers"`
	}
	index struct {
		SchemaVersion int          `json:"schemaVersion"`
		Manifests     []descriptor `json:"manifests"`
	}
)

// dockerManifest is an entry of manifest.json. It names files by their paths in the archive.
type dockerManifest struct {
	Config   string   `json:"Config"`
	RepoTags []string `json:"RepoTags"`
	Layers   []string `json:"Layers"`
}

const (
	mediaTypePrefix = "application/vnd.oci.image."
	manifestType    = mediaTypePrefix + "manifest.v1+json"
	schemaVersion   = 2
)

// Write writes the image's archive to path.
func (i Image) Write(path string) (err error) {
	layerFile, err := os.Open(i.Layer)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, layerFile.Close()) }()
	sum := sha256.New()
	size, err := io.Copy(sum, layerFile)
	if err != nil {
		return err
	}
	layer := descriptor{MediaType: mediaTypePrefix + "layer.v1.tar", Digest: digest(sum.Sum(nil)), Size: size}

	out, err := os.Create(path) //nolint:gosec // chosen by the caller
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	archive := tar.NewWriter(out)
	for _, d := range i.documents(layer) {
		if err := put(archive, d.path, int64(len(d.text)), bytes.NewReader(d.text)); err != nil {
			return err
		}
	}
	if err := put(archive, layer.path(), size, io.NewSectionReader(layerFile, 0, size)); err != nil {
		return err
	}
	return archive.Close()
}

// document is a JSON file in the archive.
type document struct {
	path string
	text []byte
}

// documents returns every file of the archive except the layer.
func (i Image) documents(layer descriptor) []document {
	configText := encode(imageConfig{
		Created: timestamp, Architecture: i.Arch, OS: "linux", Config: i.Config,
		RootFS: rootFS{Type: "layers", DiffIDs: []string{layer.Digest}},
	})
	config := describe(mediaTypePrefix+"config.v1+json", configText)

	manifestText := encode(manifest{
		SchemaVersion: schemaVersion, MediaType: manifestType, Config: config, Layers: []descriptor{layer},
	})
	entry := describe(manifestType, manifestText)
	// containerd takes the image's name from the first annotation, and Podman from the second.
	entry.Annotations = map[string]string{"io.containerd.image.name": i.Name, "org.opencontainers.image.ref.name": i.Name}

	docker := dockerManifest{Config: config.path(), RepoTags: []string{i.Name}, Layers: []string{layer.path()}}
	return []document{
		{"oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)},
		{"index.json", encode(index{SchemaVersion: schemaVersion, Manifests: []descriptor{entry}})},
		{"manifest.json", encode([]dockerManifest{docker})},
		{entry.path(), manifestText},
		{config.path(), configText},
	}
}

func encode[T imageConfig | manifest | index | []dockerManifest](content T) []byte {
	text, err := json.Marshal(content)
	if err != nil {
		panic(err) // these types hold nothing that can fail to encode
	}
	return text
}

func describe(mediaType string, text []byte) descriptor {
	sum := sha256.Sum256(text)
	return descriptor{MediaType: mediaType, Digest: digest(sum[:]), Size: int64(len(text))}
}

func digest(sum []byte) string { return "sha256:" + hex.EncodeToString(sum) }

func (d descriptor) path() string { return "blobs/" + strings.Replace(d.Digest, ":", "/", 1) }

func put(archive *tar.Writer, name string, size int64, content io.Reader) error {
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: size, ModTime: timestamp}); err != nil {
		return err
	}
	_, err := io.Copy(archive, content)
	return err
}
