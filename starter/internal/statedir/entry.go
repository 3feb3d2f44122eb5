package statedir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/providers/kvm"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// decodeEntry returns a pointer to the entry's Config. Its result depends on neither files nor
// the environment, so no worker can have used an entry that it rejects.
func decodeEntry(e registry.Entry) (any, error) {
	cfg, known := map[string]any{
		aws.Type: &aws.Config{}, digitalocean.Type: &digitalocean.Config{}, gcp.Type: &gcp.Config{},
		hetzner.Type: &hetzner.Config{}, kubernetes.Type: &kubernetes.Config{}, kvm.Type: &kvm.Config{},
		local.Type: &local.Config{},
	}[e.Type]
	if !known {
		return nil, fmt.Errorf("%q is not a provider type", e.Type)
	}
	block, err := document.Format{Limit: MaxFileBytes}.One([]byte(cmp.Or(e.Verbatim, string(e.Block))))
	if err != nil {
		return nil, err
	}
	return cfg, block.Named(e.Type).Decode(cfg)
}

// Location returns the settings that decide which instances an entry lists, without secrets.
// Entries with the same location list the same instances, so either verifies the other. The
// credentials are part of it where they select the account.
func Location(e registry.Entry, workDir string) string {
	parts := []string{e.Type}
	add := func(key string, values ...string) {
		if text := strings.Join(slices.Compact(slices.Sorted(slices.Values(values))), ","); text != "" {
			parts = append(parts, key+"="+text)
		}
	}
	addPath := func(key, path string) {
		if path != "" && !filepath.IsAbs(path) {
			path = filepath.Join(workDir, path)
		}
		add(key, path)
	}
	cfg, _ := decodeEntry(e) // building the entry reports the error
	switch c := cfg.(type) {
	case *aws.Config:
		add("regions", c.Regions...)
		add("profile", c.Profile)
		addPath("credentialsFile", c.CredentialsFile)
		add("endpoint", bareURL(c.Endpoint))
	case *digitalocean.Config:
		addPath("credentialsFile", c.CredentialsFile)
		add("endpoint", bareURL(c.Endpoint))
	case *gcp.Config:
		add("project", c.Project)
		add("endpoint", bareURL(c.Endpoint))
	case *hetzner.Config:
		addPath("credentialsFile", c.CredentialsFile)
		add("endpoint", bareURL(c.Endpoint))
	case *kubernetes.Config:
		addPath("kubeconfig", c.Kubeconfig)
		add("context", c.Context)
		add("server", bareURL(c.Server))
		add("namespaces", namespacesOf(c)...)
	case *kvm.Config:
		add("hosts", hostsOf(c)...)
	case *local.Config:
		addPath("dir", filepath.Join(c.Dir, e.Name))
	}
	return strings.Join(parts, " ")
}

func namespacesOf(c *kubernetes.Config) []string {
	namespaces := append([]string{c.Namespace}, c.FormerNamespaces...)
	for _, m := range c.MachineTypes {
		namespaces = append(namespaces, cmp.Or(m.Namespace, c.Namespace))
	}
	return namespaces
}

func hostsOf(c *kvm.Config) (hosts []string) {
	for _, h := range c.Hosts {
		fields := slices.DeleteFunc([]string{h.Address, h.Socket, h.Command, bareURL(h.URI), h.Pool},
			func(field string) bool { return field == "" })
		hosts = append(hosts, strings.Join(fields, "+"))
	}
	return hosts
}

// HasFixedLocation reports whether a type's settings alone say where its instances are. With the
// others, a token of another account, another current context or an unmounted disk yields an
// empty listing without an error.
func HasFixedLocation(typ string) bool { return typ == gcp.Type || typ == kvm.Type }

// WithoutSecrets removes what could be secret: credentials in URLs, and the Pod template with its
// environment variables. All other credentials are paths of files.
func WithoutSecrets(e registry.Entry) registry.Entry {
	cfg, err := decodeEntry(e)
	if err != nil {
		return e // Record.Add accepts no such entry
	}
	before, _ := json.Marshal(cfg) // cfg was decoded, so it can be encoded
	switch c := cfg.(type) {
	case *aws.Config:
		c.Endpoint = bareURL(c.Endpoint)
	case *digitalocean.Config:
		c.Endpoint = bareURL(c.Endpoint)
	case *gcp.Config:
		c.Endpoint = bareURL(c.Endpoint)
	case *hetzner.Config:
		c.Endpoint = bareURL(c.Endpoint)
	case *kubernetes.Config:
		c.Server, c.ProxyURL, c.PodTemplate = bareURL(c.Server), bareURL(c.ProxyURL), nil
	case *kvm.Config:
		for name, image := range c.Images {
			image.URL = bareURL(image.URL)
			c.Images[name] = image
		}
	}
	if after, _ := json.Marshal(cfg); !bytes.Equal(before, after) {
		e.Block = after
		e.Verbatim = ""
	}
	return e
}

// bareURL returns a URL without user info, query and fragment.
func bareURL(text string) string {
	if !strings.ContainsAny(text, "@?#") {
		return text
	}
	u, err := url.Parse(text)
	if err != nil {
		return "invalid"
	}
	userInPath := strings.Contains(u.Path, "@") && u.Host == ""
	if u.Opaque != "" || userInPath {
		return "invalid"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
