package hetzner

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Config is the hetzner block of the providers file.
type Config struct {
	// CredentialsFile holds a Read & Write API token, which also selects the project. Required.
	CredentialsFile string `json:"credentialsFile"`
	// Locations restricts new servers to these locations, such as fsn1. If it is empty, a Proxy
	// that names no zone or region runs in the network zone eu-central.
	Locations []string `json:"locations"`
	// MachineType is the server type used when a Proxy names none. Default cx23.
	MachineType string `json:"machineType"`
	// FallbackMachineTypes are tried in order when no location has MachineType. They do not apply to
	// a Proxy that names a type. Default: none.
	FallbackMachineTypes []string `json:"fallbackMachineTypes"`
	// Image is used when a Proxy names none: a name, or the ID of a snapshot. Default ubuntu-24.04.
	Image string `json:"image"`
	// Labels are added to every server. A Proxy's own labels take precedence.
	Labels map[string]string `json:"labels"`
	// SSHKeys names keys of the project that may log in as root. Default: a generated key whose
	// private half is discarded.
	SSHKeys []string `json:"sshKeys"`
	// Firewall is managed (the provider maintains a firewall) or manual. Default managed.
	Firewall string `json:"firewall" document:"lower"`
	// SourceRanges are the CIDRs that the managed firewall allows. The entry auto stands for this
	// machine's public IPv4 address. Required if Firewall is managed.
	SourceRanges []string `json:"sourceRanges"`
	// Firewalls names firewalls of the project to apply to every new server. Required if Firewall
	// is manual.
	Firewalls []string `json:"firewalls"`
	// CallTimeout limits each API request. Default 20s.
	CallTimeout string `json:"callTimeout" document:"duration"`
	// Endpoint overrides the API's URL, including /v1.
	Endpoint string `json:"endpoint"`
}

const (
	defaultMachineType = "cx23"
	defaultImage       = "ubuntu-24.04"
	defaultRegion      = "eu-central"
	defaultCallTimeout = 20 * time.Second

	// https://docs.hetzner.com/cloud/firewalls/overview#limits
	maxFirewalls    = 5
	maxSourceRanges = 500
)

// settings is a validated Config with defaults applied.
type settings struct {
	Config
	callTimeout time.Duration
	ranges      *providers.SourceRanges
}

func (c Config) resolve() (settings, error) {
	c.MachineType = cmp.Or(c.MachineType, defaultMachineType)
	c.Image = cmp.Or(c.Image, defaultImage)
	c.Firewall = cmp.Or(c.Firewall, cloudapi.FirewallManaged)
	c.Endpoint = cmp.Or(c.Endpoint, hcloud.Endpoint)
	if c.CredentialsFile == "" {
		return settings{}, errors.New("credentialsFile: is required; name a file that holds a Read & Write API token")
	}
	ranges, err := providers.ParseSourceRanges(c.SourceRanges)
	if err != nil {
		return settings{}, err
	}
	timeout, timeoutErr := providerkit.ParseDuration("callTimeout", c.CallTimeout, defaultCallTimeout)
	s := settings{Config: c, callTimeout: timeout, ranges: ranges}
	return s, cmp.Or(timeoutErr, s.checkFirewall(), c.checkNames(), c.checkLabels(),
		providerkit.CheckEndpoint(c.Endpoint, hcloud.Endpoint))
}

func (s settings) checkFirewall() error {
	if s.Firewall == cloudapi.FirewallManual && len(s.Firewalls) == 0 {
		return errors.New("firewalls: is required with firewall: manual, because a server without one is open")
	}
	if err := cloudapi.CheckFirewall(s.Firewall, s.ranges, maxSourceRanges); err != nil {
		return err
	}
	limit := maxFirewalls
	if s.Firewall == cloudapi.FirewallManaged {
		limit--
	}
	if len(s.Firewalls) > limit {
		return fmt.Errorf("firewalls: %d exceed a server's limit; use at most %d", len(s.Firewalls), limit)
	}
	return nil
}

func (c Config) checkNames() error {
	for i, location := range c.Locations {
		if err := cloudapi.CheckName(fmt.Sprintf("locations[%d]", i), location, "fsn1"); err != nil {
			return err
		}
	}
	for i, fallback := range c.FallbackMachineTypes {
		key := fmt.Sprintf("fallbackMachineTypes[%d]", i)
		if err := cloudapi.CheckName(key, fallback, "cpx12"); err != nil {
			return err
		}
		if fallback == c.MachineType {
			return fmt.Errorf("%s: %q is already the machineType; remove it", key, fallback)
		}
	}
	return cmp.Or(
		cloudapi.CheckName("machineType", c.MachineType, defaultMachineType),
		cloudapi.CheckName("image", c.Image, defaultImage),
		cloudapi.CheckList("fallbackMachineTypes", c.FallbackMachineTypes), cloudapi.CheckList("locations", c.Locations),
		cloudapi.CheckList("sshKeys", c.SSHKeys), cloudapi.CheckList("firewalls", c.Firewalls),
	)
}

func (c Config) checkLabels() error {
	for _, key := range slices.Sorted(maps.Keys(c.Labels)) {
		if providers.IsMark(key) {
			return fmt.Errorf("labels: %q is reserved; use a key without the prefix %q", key, providers.MarkPrefix)
		}
		if !validLabel(key, c.Labels[key]) {
			return fmt.Errorf("labels: %q: %q is not a Hetzner label; use up to 63 letters, digits, '-', '_' and '.', "+
				"beginning and ending with a letter or digit", key, c.Labels[key])
		}
	}
	return nil
}
