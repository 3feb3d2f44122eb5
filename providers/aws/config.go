package aws

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Config is the aws block of the providers file.
type Config struct {
	// Regions are the regions that hold instances, such as us-east-2. Required.
	Regions []string `json:"regions"`
	// Subnets lists public subnets by region. Default: those of the region's default VPC.
	Subnets map[string][]string `json:"subnets"`
	// MachineType is the instance type used when a Proxy names none. Default t3.micro.
	MachineType string `json:"machineType"`
	// Image is used when a Proxy names none: an AMI ID, or OWNER/NAME for the newest image whose
	// name matches. Default: Canonical's Ubuntu 24.04.
	Image string `json:"image"`
	// DiskSizeGb is the size of the root volume. Default: the image's.
	DiskSizeGb int32 `json:"diskSizeGb"`
	// Spot launches cheaper instances that EC2 may interrupt at any time.
	Spot bool `json:"spot"`
	// Labels are added to every instance and volume as tags. A Proxy's own labels take precedence.
	Labels map[string]string `json:"labels"`
	// Firewall is managed (the provider maintains a security group) or manual. Default managed.
	Firewall string `json:"firewall" document:"lower"`
	// SourceRanges are the IPv4 CIDRs that the managed group allows, and auto for this machine's
	// public address. Required if Firewall is managed.
	SourceRanges []string `json:"sourceRanges"`
	// SecurityGroups lists further groups to attach, by region. Required if Firewall is manual.
	SecurityGroups map[string][]string `json:"securityGroups"`
	// CallTimeout limits each API request. Default 20s.
	CallTimeout string `json:"callTimeout" document:"duration"`
	// CredentialsFile is a shared credentials file with access keys. Default: the SDK's standard
	// credential chain.
	CredentialsFile string `json:"credentialsFile"`
	// Profile selects a profile in CredentialsFile or in the SDK's own files.
	Profile string `json:"profile"`
	// Endpoint overrides the API's URL, for tests and private access.
	Endpoint string `json:"endpoint"`
}

const (
	defaultMachineType = "t3.micro"
	defaultImage       = "099720109477/ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-*-server-*"
	defaultCallTimeout = 20 * time.Second

	maxDiskGb = 65536 // the limit of gp3
)

// settings is a validated Config with defaults applied.
type settings struct {
	Config
	callTimeout  time.Duration
	sourceRanges *providers.SourceRanges // nil if Firewall is manual
}

const regionPattern = `[a-z]{2,4}(?:-[a-z]{1,16}){1,2}-[0-9]{1,2}`

var (
	regionRE      = regexp.MustCompile(`^` + regionPattern + `$`)
	zoneRE        = regexp.MustCompile(`^(` + regionPattern + `)(?:[a-z]|-[a-z0-9-]{1,32})$`)
	machineTypeRE = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}\.[a-z0-9-]{1,32}$`)
	// An owner is required because anyone can publish an image under any name.
	imageRE = regexp.MustCompile(`^(ami-[0-9a-f]{8,17}|([0-9]{12}|amazon|self)/[-\w()\[\] ./'@*?]{1,128})$`)
)

func (c Config) resolve() (settings, error) {
	c.MachineType = cmp.Or(c.MachineType, defaultMachineType)
	c.Image = cmp.Or(c.Image, defaultImage)
	c.Firewall = cmp.Or(c.Firewall, cloudapi.FirewallManaged)
	timeout, timeoutErr := providerkit.ParseDuration("callTimeout", c.CallTimeout, defaultCallTimeout)
	ranges, firewallErr := c.resolveFirewall()
	return settings{c, timeout, ranges}, cmp.Or(
		c.checkRegions(),
		c.checkIDs("subnets", "subnet", c.Subnets),
		c.checkIDs("securityGroups", "sg", c.SecurityGroups),
		checkMachineType("machineType", c.MachineType),
		checkImage("image", c.Image),
		c.checkDisk(),
		checkLabels(c.Labels),
		firewallErr,
		timeoutErr,
		providerkit.CheckEndpoint(c.Endpoint, "https://ec2.us-east-1.amazonaws.com"),
	)
}

func (c Config) checkRegions() error {
	if len(c.Regions) == 0 {
		return errors.New("regions: is empty; list at least one, such as us-east-2")
	}
	for i, region := range c.Regions {
		if !regionRE.MatchString(region) {
			return fmt.Errorf("regions[%d]: %q is not a region, such as us-east-2", i, region)
		}
		if slices.Index(c.Regions, region) < i {
			return fmt.Errorf("regions[%d]: %q is listed twice; remove one", i, region)
		}
	}
	return nil
}

func (c Config) checkIDs(key, prefix string, byRegion map[string][]string) error {
	idRE := regexp.MustCompile(`^` + prefix + `-[0-9a-f]{8,17}$`)
	for _, region := range slices.Sorted(maps.Keys(byRegion)) {
		if !slices.Contains(c.Regions, region) {
			return fmt.Errorf("%s: %q is not in regions; add it there, or remove it here", key, region)
		}
		for i, id := range byRegion[region] {
			if !idRE.MatchString(id) {
				return fmt.Errorf("%s.%s[%d]: %q is not an ID, such as %s-0123456789abcdef0", key, region, i, id, prefix)
			}
		}
	}
	return nil
}

func checkMachineType(key, value string) error {
	if !machineTypeRE.MatchString(value) {
		return fmt.Errorf("%s: %q is not an instance type, such as %s", key, value, defaultMachineType)
	}
	return nil
}

func checkImage(key, value string) error {
	if !imageRE.MatchString(value) {
		return fmt.Errorf("%s: %q is not an image; use an AMI ID, or OWNER/NAME where OWNER is an account ID, "+
			"amazon or self", key, value)
	}
	return nil
}

func (c Config) checkDisk() error {
	if c.DiskSizeGb < 0 || c.DiskSizeGb > maxDiskGb {
		return fmt.Errorf("diskSizeGb: %d is out of range; use 1 to %d", c.DiskSizeGb, maxDiskGb)
	}
	return nil
}

func (c Config) resolveFirewall() (*providers.SourceRanges, error) {
	switch c.Firewall {
	case cloudapi.FirewallManaged:
		return c.parseSourceRanges()
	case cloudapi.FirewallManual:
		return nil, c.checkManualFirewall()
	default:
		return nil, fmt.Errorf("firewall: %q is not valid; use managed or manual", c.Firewall)
	}
}

func (c Config) checkManualFirewall() error {
	if len(c.SourceRanges) > 0 {
		return errors.New("sourceRanges: has no effect with firewall: manual; remove one of them")
	}
	for _, region := range c.Regions {
		if len(c.SecurityGroups[region]) == 0 {
			return fmt.Errorf("securityGroups.%s: is empty; with firewall: manual, list a group that "+
				"admits the proxies' clients", region)
		}
	}
	return nil
}

func (c Config) parseSourceRanges() (*providers.SourceRanges, error) {
	if len(c.SourceRanges) == 0 {
		return nil, errors.New("sourceRanges: is empty, so nothing could reach the proxies; list the CIDRs of " +
			"their clients and of the workers, such as 203.0.113.0/24, or auto for this machine")
	}
	ranges, err := providers.ParseSourceRanges(c.SourceRanges)
	if err != nil {
		return nil, err
	}
	for i, text := range c.SourceRanges {
		if strings.Contains(text, ":") {
			return nil, fmt.Errorf("sourceRanges[%d]: %q is IPv6, but proxies have IPv4 addresses; remove it", i, text)
		}
	}
	return ranges, nil
}
