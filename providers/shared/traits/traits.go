// Package traits has the facts about each built-in type of provider that follow from its name alone. It links no SDK,
// so the CLI, the API and the status can all use it.
//
// What a provider can say for itself does not belong here, because a user's own type has no row. The billing step, for
// example, comes from providers.Billed.
package traits

import "time"

// Traits describes a type of provider. A type that is not built in has the zero value.
type Traits struct {
	// Cloud is true if its instances are on the internet.
	Cloud bool
	// OnThisMachine is true if its proxies are processes on the worker's machine. They have no machine type or image,
	// and are probed through the worker's own echo server.
	OnThisMachine bool

	// CloudInit is true if it runs VMs, whose cloud-init installs the proxy. SuppliesProxy is true if it runs the proxy
	// software itself. For a type that is not built in, neither is known, so one is not the opposite of the other.
	CloudInit     bool
	SuppliesProxy bool
	// NamesStockImages is true if a spec normally names an image, which therefore need not have a proxy in it.
	NamesStockImages bool

	// FixedLocation is true if the settings alone say where the instances are. Otherwise a token of another account,
	// another current context or an unmounted disk yields an empty listing without an error.
	FixedLocation bool
	// AccountQuota is true if all regions draw on one quota.
	AccountQuota bool
	// OneInstallation is true if its permissions allow only the fleet's own installation.
	OneInstallation bool
	// KeyPerHost is true if each of its hosts has its own SSH key, whose file the provider checks itself.
	KeyPerHost bool

	// PricesFrom is the name of the cloud, if its API has the prices.
	PricesFrom string
	// BillingMonth is the time that costs an instance's monthly price. Zero means an average month.
	BillingMonth time.Duration
	// MinimumBilledTime and MinimumChargeUSD are the least that it bills for an instance, however short its life.
	MinimumBilledTime time.Duration
	MinimumChargeUSD  float64
	// BillsEveryByte is false for a cloud that includes terabytes with each server.
	BillsEveryByte bool
	// PowerOffSavesMoney is true if it bills less for a VM that is off.
	PowerOffSavesMoney bool
	// BillAfterPowerOff is a sentence that says what it bills for a VM that has powered itself off.
	BillAfterPowerOff string
}

const day = 24 * time.Hour

var byType = map[string]Traits{
	"aws": {
		Cloud:              true,
		CloudInit:          true,
		MinimumBilledTime:  time.Minute,
		BillsEveryByte:     true,
		PowerOffSavesMoney: true,
		BillAfterPowerOff:  "AWS then deletes the instance, which ends its bill.",
	},
	"digitalocean": {
		Cloud:             true,
		CloudInit:         true,
		AccountQuota:      true,
		PricesFrom:        "DigitalOcean",
		BillingMonth:      28 * day,
		MinimumBilledTime: time.Minute,
		MinimumChargeUSD:  0.01,
		BillAfterPowerOff: "DigitalOcean still bills the instance in full, until it is deleted.",
	},
	"gcp": {
		Cloud:              true,
		CloudInit:          true,
		FixedLocation:      true,
		MinimumBilledTime:  time.Minute,
		BillsEveryByte:     true,
		PowerOffSavesMoney: true,
		BillAfterPowerOff:  "Google then bills only the disk, until the instance is deleted.",
	},
	"hetzner": {
		Cloud:             true,
		CloudInit:         true,
		AccountQuota:      true,
		PricesFrom:        "Hetzner",
		BillingMonth:      26 * day,
		BillAfterPowerOff: "Hetzner still bills the instance in full, until it is deleted.",
	},
	"kubernetes": {SuppliesProxy: true, OneInstallation: true},
	"kvm":        {CloudInit: true, NamesStockImages: true, FixedLocation: true, KeyPerHost: true},
	"local":      {OnThisMachine: true, SuppliesProxy: true},
}

// Of returns the traits of a type of provider.
func Of(providerType string) Traits { return byType[providerType] }
