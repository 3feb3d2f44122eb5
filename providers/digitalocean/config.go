package digitalocean

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Config is the digitalocean block of the providers file.
type Config struct {
	// CredentialsFile holds an API token, which also selects the team. Required.
	CredentialsFile string `json:"credentialsFile"`
	// Regions restricts new Droplets to these regions, such as fra1. If it is empty, a Proxy that names
	// no region runs in nyc1.
	Regions []string `json:"regions"`
	// MachineType is the size used when a Proxy names none. Default s-1vcpu-512mb-10gb.
	MachineType string `json:"machineType"`
	// Image is used when a Proxy names none: a slug, or the ID of a snapshot. Default ubuntu-24-04-x64.
	Image string `json:"image"`
	// Tags are added to every Droplet, and never deleted.
	Tags []string `json:"tags"`
	// SSHKeys names keys of the team that may log in as root. Default: a generated key whose private
	// half is discarded.
	SSHKeys []string `json:"sshKeys"`
	// Firewall is managed (the provider maintains a firewall) or manual. Default managed.
	Firewall string `json:"firewall" document:"lower"`
	// SourceRanges are the CIDRs that the managed firewall allows. The entry auto stands for this
	// machine's public IPv4 address. Required if Firewall is managed.
	SourceRanges []string `json:"sourceRanges"`
	// FirewallTags are added to every Droplet, and each must be selected by a firewall of the team.
	// Required if Firewall is manual.
	FirewallTags []string `json:"firewallTags"`
	// CallTimeout limits each API request. Default 20s.
	CallTimeout string `json:"callTimeout" document:"duration"`
	// Endpoint overrides the API's URL, without /v2.
	Endpoint string `json:"endpoint"`
}

const (
	defaultMachineType = "s-1vcpu-512mb-10gb"
	defaultImage       = "ubuntu-24-04-x64"
	defaultRegion      = "nyc1"
	defaultEndpoint    = "https://api.digitalocean.com"
	defaultCallTimeout = 20 * time.Second

	gpuPrefix       = "gpu-"
	maxSourceRanges = 1000 // of one firewall rule
)

// settings is a validated Config with defaults applied.
type settings struct {
	Config
	callTimeout time.Duration
	ranges      *providers.SourceRanges
}

func (c Config) resolve() (settings, error) {
	c.MachineType, c.Image = cmp.Or(c.MachineType, defaultMachineType), cmp.Or(c.Image, defaultImage)
	c.Firewall = cmp.Or(c.Firewall, cloudapi.FirewallManaged)
	c.Endpoint = strings.TrimSuffix(strings.TrimSuffix(cmp.Or(c.Endpoint, defaultEndpoint), "/"), "/v2") + "/"
	if c.CredentialsFile == "" {
		return settings{}, errors.New("credentialsFile: is required; name a file that holds an API token")
	}
	ranges, err := providers.ParseSourceRanges(c.SourceRanges)
	if err != nil {
		return settings{}, err
	}
	timeout, timeoutErr := providerkit.ParseDuration("callTimeout", c.CallTimeout, defaultCallTimeout)
	s := settings{Config: c, callTimeout: timeout, ranges: ranges}
	errs := []error{
		timeoutErr, s.checkFirewall(), providerkit.CheckEndpoint(c.Endpoint, defaultEndpoint),
		checkSize("machineType", c.MachineType),
		cloudapi.CheckName("image", c.Image, defaultImage),
		cloudapi.CheckList("regions", c.Regions), cloudapi.CheckList("sshKeys", c.SSHKeys),
		checkTags("tags", c.Tags), checkTags("firewallTags", c.FirewallTags),
	}
	for i, region := range c.Regions {
		errs = append(errs, cloudapi.CheckName(fmt.Sprintf("regions[%d]", i), region, defaultRegion))
	}
	return s, cmp.Or(errs...)
}

func (s settings) checkFirewall() error {
	if s.Firewall == cloudapi.FirewallManual && len(s.FirewallTags) == 0 {
		return errors.New("firewallTags: is required with firewall: manual, because a Droplet without a firewall is open")
	}
	return cloudapi.CheckFirewall(s.Firewall, s.ranges, maxSourceRanges)
}

// checkSize rejects GPU Droplets, which listings omit. Each retry would create another, and none would be found.
func checkSize(key, size string) error {
	if strings.HasPrefix(size, gpuPrefix) {
		return providerkit.Permanentf("%s: %q has a GPU, which is not supported; use a size such as %s",
			key, size, defaultMachineType)
	}
	return cloudapi.CheckName(key, size, defaultMachineType)
}

var tagRE = regexp.MustCompile(`^[-:_a-zA-Z0-9]{1,255}$`)

func checkTags(key string, tags []string) error {
	for i, tag := range tags {
		if !tagRE.MatchString(tag) || strings.HasPrefix(strings.ToLower(tag), tagPrefix) {
			return fmt.Errorf("%s[%d]: %q is invalid or reserved; use up to 255 letters, digits, ':', '-' and '_', "+
				"without the prefix %q", key, i, tag, tagPrefix)
		}
	}
	return cloudapi.CheckList(key, tags)
}

// placement is a Proxy's placement with the defaults applied.
type placement struct {
	regions     []string
	size, image string
}

// resolvePlacement takes Zone for a region too, because DigitalOcean's regions are single data centres.
func (s settings) resolvePlacement(want providers.Placement) (placement, error) {
	at := placement{s.Regions, cmp.Or(want.MachineType, s.MachineType), cmp.Or(want.Image, s.Image)}
	named, field := want.Region, "placement.region"
	if named == "" && want.Zone != "" {
		named, field = want.Zone, "placement.zone"
	}
	if named != "" || len(s.Regions) == 0 {
		at.regions = []string{cmp.Or(named, defaultRegion)}
	}
	switch {
	case want.Zone != "" && want.Zone != named:
		return at, providerkit.Permanentf("placement.zone: %q differs from placement.region; remove one", want.Zone)
	case len(s.Regions) > 0 && !slices.Contains(s.Regions, at.regions[0]):
		return at, providerkit.Permanentf("%s: %q is not among the provider's regions; use %s",
			field, named, strings.Join(s.Regions, ", "))
	}
	return at, cmp.Or(
		cloudapi.CheckName(field, at.regions[0], defaultRegion),
		checkSize("placement.machineType", at.size),
		cloudapi.CheckName("placement.image", at.image, defaultImage),
	)
}
