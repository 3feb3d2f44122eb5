package kubernetes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/egressfleet/egressfleet/providers"
)

// Config is the kubernetes block of the providers file. Without Kubeconfig, the provider uses
// the worker's in-cluster service account.
type Config struct {
	// Kubeconfig is the path of a kubeconfig file. Context defaults to its current context.
	Kubeconfig string `json:"kubeconfig"`
	Context    string `json:"context"`
	// Server and ServiceAccountDir override the in-cluster defaults.
	Server            string `json:"server"`
	ServiceAccountDir string `json:"serviceAccountDir"`
	// ProxyURL is an HTTP or SOCKS5 proxy for the API server. HTTPS_PROXY is ignored.
	ProxyURL string `json:"proxyURL"`
	// InsecureSkipTLSVerify disables verification of the API server's certificate.
	InsecureSkipTLSVerify bool `json:"insecureSkipTLSVerify"`
	// QPS and Burst rate-limit this provider's API requests.
	QPS   float64 `json:"qps"`
	Burst int     `json:"burst"`

	// Namespace holds the Pods, unless their machine type names another. Required.
	Namespace string `json:"namespace"`
	// FormerNamespaces are still listed and checked, but get no new Pods.
	FormerNamespaces []string `json:"formerNamespaces"`

	Image        string                 `json:"image"`        // default for placement.image
	MachineTypes map[string]MachineType `json:"machineTypes"` // selected by placement.machineType

	// ClusterRanges are the cluster's own addresses (CIDR): Pods, Services, nodes.
	ClusterRanges []string `json:"clusterRanges"`
	// AllowedClients are the CIDRs that may use the proxies. Default: ClusterRanges.
	AllowedClients []string `json:"allowedClients"`
	// AllowedPods selects the Pods that the NetworkPolicy admits, in place of the client addresses
	// within ClusterRanges. If nil, it selects every Pod if all of ClusterRanges are clients, and
	// otherwise none. Squid still checks each client's address.
	AllowedPods []PodSelector `json:"allowedPods"`
	// Probers are further CIDRs to allow, for health probes.
	Probers []string `json:"probers"`
	// DeniedTargets are CIDRs that proxies may not connect to, besides loopback and link-local.
	// If it is nil, New logs a warning.
	DeniedTargets []string `json:"deniedTargets"`
	// NetworkPolicy is "managed" or "none".
	NetworkPolicy string `json:"networkPolicy" document:"lower"`

	// PodTemplate is a strategic merge patch for the Pod's labels, annotations and spec. It
	// cannot change the marks.
	PodTemplate json.RawMessage `json:"podTemplate"`
}

// PodSelector selects Pods by their labels and those of their namespace.
type PodSelector struct {
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector"` // required; empty selects all
	PodSelector       *metav1.LabelSelector `json:"podSelector"`       // default: all in those namespaces
}

// MachineType is a named set of resource requests and limits.
type MachineType struct {
	Namespace string            `json:"namespace"` // default: the provider's namespace
	Requests  map[string]string `json:"requests"`  // such as cpu: 100m
	Limits    map[string]string `json:"limits"`
}

// A create takes four requests, so client-go's defaults (QPS 5, burst 10) are too low to create
// and poll a few hundred Pods a minute.
const (
	defaultImage             = "ubuntu/squid:6.6-24.04_beta"
	defaultServer            = "https://kubernetes.default.svc"
	defaultServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	defaultQPS               = 50
	defaultBurst             = 100

	policyManaged = "managed"
	policyNone    = "none"
)

// settings is a validated Config with defaults applied.
type settings struct {
	access     accessConfig
	qps        float32
	burst      int
	namespaces []string // unique; the first is the default
	image      string
	machines   map[string]machine
	ranges     ranges
	policy     bool
	peers      []networkingv1.NetworkPolicyPeer // never empty
	template   template
}

// resolve applies defaults and validates the result.
func (c Config) resolve() (settings, error) {
	set := settings{image: c.Image}
	if set.image == "" {
		set.image = defaultImage
	}
	steps := []func(Config, *settings) error{
		resolveAccess, resolveRateLimit, resolveMachines, resolveNamespaces, resolveRanges, resolvePolicy,
		resolvePeers, resolveTemplate,
	}
	for _, step := range steps {
		if err := step(c, &set); err != nil {
			return settings{}, err
		}
	}
	return set, checkImage("image", set.image)
}

func resolveRateLimit(c Config, set *settings) error {
	set.qps = defaultQPS
	set.burst = defaultBurst
	if c.QPS < 0 {
		return fmt.Errorf("qps: %v must not be negative", c.QPS)
	}
	if c.Burst < 0 {
		return fmt.Errorf("burst: %d must not be negative", c.Burst)
	}
	if c.QPS > 0 {
		set.qps = float32(c.QPS)
	}
	if c.Burst > 0 {
		set.burst = c.Burst
	}
	return nil
}

// resolveNamespaces collects every namespace that may hold Pods, in a stable order.
func resolveNamespaces(c Config, set *settings) error {
	if c.Namespace == "" {
		return errors.New(`namespace: "" must name the namespace of the Pods`)
	}
	if err := checkNamespace("namespace", c.Namespace); err != nil {
		return err
	}
	set.namespaces = []string{c.Namespace}
	for _, name := range sortedKeys(set.machines) {
		m := set.machines[name]
		if m.namespace == "" {
			m.namespace = c.Namespace
			set.machines[name] = m
		}
		set.namespaces = appendUnique(set.namespaces, m.namespace)
	}
	for i, former := range c.FormerNamespaces {
		if err := checkNamespace(fmt.Sprintf("formerNamespaces[%d]", i), former); err != nil {
			return err
		}
		set.namespaces = appendUnique(set.namespaces, former)
	}
	return nil
}

func resolvePolicy(c Config, set *settings) error {
	switch c.NetworkPolicy {
	case "", policyManaged:
		set.policy = true
	case policyNone:
	default:
		return fmt.Errorf("networkPolicy: %q is invalid; use %q or %q", c.NetworkPolicy, policyManaged, policyNone)
	}
	return nil
}

func resolveAccess(c Config, set *settings) error {
	proxy, err := parseProxy(c.ProxyURL)
	if err != nil {
		return err
	}
	a := accessConfig{proxy: proxy, insecure: c.InsecureSkipTLSVerify, context: c.Context}
	switch {
	case c.Kubeconfig != "" && c.Server != "":
		return fmt.Errorf("server: %q cannot be combined with kubeconfig: %q; remove one",
			c.Server, c.Kubeconfig)
	case c.Kubeconfig != "" && c.ServiceAccountDir != "":
		return fmt.Errorf("serviceAccountDir: %q cannot be combined with kubeconfig: %q; remove one",
			c.ServiceAccountDir, c.Kubeconfig)
	case c.Kubeconfig == "" && c.Context != "":
		return fmt.Errorf("context: %q requires kubeconfig", c.Context)
	case c.Kubeconfig != "":
		a.kubeconfig, err = filepath.Abs(c.Kubeconfig)
		set.access = a
		return err
	}
	a.server, a.dir = cmp.Or(c.Server, defaultServer), cmp.Or(c.ServiceAccountDir, defaultServiceAccountDir)
	set.access = a
	return checkServer("server", a.server)
}

// parseProxy never quotes the value, which may contain a password.
func parseProxy(value string) (*url.URL, error) {
	if value == "" {
		return nil, nil // nil means no proxy
	}
	parsed, err := url.Parse(value)
	if err != nil || parsed.Host == "" {
		return nil, errors.New("proxyURL: must be a URL with a host")
	}
	switch parsed.Scheme {
	case "http", "https", "socks5":
		return parsed, nil
	default:
		return nil, fmt.Errorf("proxyURL: the scheme %q is unsupported; use http, https or socks5", parsed.Scheme)
	}
}

// checkServer requires https, so that the token is never sent unencrypted.
func checkServer(key, server string) error {
	parsed, err := url.Parse(server)
	if err != nil || parsed.Scheme != "https" || parsed.Host == "" || parsed.User != nil {
		return fmt.Errorf("%s: %q is not an https URL of an API server", key, redactURL(server))
	}
	return nil
}

// redactURL hides a URL that may contain credentials.
func redactURL(text string) string {
	parsed, err := url.Parse(text)
	if err != nil || parsed.User != nil {
		return "(not shown: it may hold a password)"
	}
	return text
}

func checkNamespace(key, value string) error {
	if err := providers.CheckLocation(key, value); err != nil {
		return err
	}
	if problems := validation.IsDNS1123Label(value); len(problems) > 0 {
		return fmt.Errorf("%s: %q is not a valid namespace: %s", key, value, strings.Join(problems, "; "))
	}
	return nil
}

func checkImage(key, value string) error {
	if value == "" || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == '\x7f' }) {
		return fmt.Errorf("%s: %q is not a valid image reference", key, value)
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func appendUnique(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
