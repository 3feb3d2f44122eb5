package v1

import "time"

// ProviderList describes the providers loaded by one process.
type ProviderList struct {
	Configuration ProviderConfiguration `json:"configuration"`
	Items         []Provider            `json:"items"` // sorted by name
	Checks        ProviderChecks        `json:"checks"`
}

// ProviderChecks is the status of the scheduled provider check.
type ProviderChecks struct {
	CheckedAt time.Time `json:"checkedAt,omitzero"` // time of the last run
	// FirstAt is the start of the first run, until that run completes.
	FirstAt time.Time `json:"firstAt,omitzero"`
	// Error explains why no current result is available.
	Error string `json:"error,omitempty"`
}

// ProviderCheck is the latest check result of one provider.
type ProviderCheck struct {
	// Supported is false if the provider does not implement checks.
	Supported bool             `json:"supported"`
	CheckedAt time.Time        `json:"checkedAt"`
	Targets   []ProviderTarget `json:"targets,omitempty"`
	// Unlisted is the number of targets omitted from a long list.
	Unlisted int `json:"unlisted,omitempty"`
	// Prices are those that the check found. The API shows them as Provider.Prices.
	Prices *ProviderPrices `json:"-"`
	// Type, MaxInstances and BillingIncrement are as in Provider, for a process that has no providers file.
	Type             string        `json:"-"`
	MaxInstances     *int          `json:"-"`
	BillingIncrement time.Duration `json:"-"`
}

// ProviderTarget is the check result of one backend resource, such as a host or zone.
type ProviderTarget struct {
	Target  string            `json:"target"`
	Ready   bool              `json:"ready"`
	Reason  string            `json:"reason"`
	Message string            `json:"message,omitempty"`
	Details map[string]string `json:"details,omitempty"`
}

// ProviderConfiguration is the state of a providers file in one process.
type ProviderConfiguration struct {
	State    ConfigurationState `json:"state"`
	File     string             `json:"file"`              // base name
	LoadedAt time.Time          `json:"loadedAt,omitzero"` // time of the last successful load
	// Error and Since describe why and since when the file fails to load.
	Error string    `json:"error,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// ConfigurationState is the result of loading the providers file.
type ConfigurationState string

// The states of a configuration.
const (
	ConfigurationLoaded   ConfigurationState = "Loaded"   // the providers match the file
	ConfigurationRetained ConfigurationState = "Retained" // the file is invalid; earlier providers remain
	ConfigurationFailed   ConfigurationState = "Failed"   // the file has never loaded
)

// Provider describes a configured provider. It omits the settings, which may hold secrets.
type Provider struct {
	Name string `json:"name"`
	Type string `json:"type"`
	// Profile maps each axis of the provider contract to the provider's behaviour.
	Profile map[string]string `json:"profile,omitempty"`
	// LoadedAt is when the provider was constructed. A reload keeps unchanged providers.
	LoadedAt time.Time `json:"loadedAt"`
	// Check is nil until the provider has been checked.
	Check *ProviderCheck `json:"check,omitempty"`
	// Prices is nil if none are known.
	Prices *ProviderPrices `json:"prices,omitempty"`
	// MaxInstances is the most instances that the provider may have, or nil.
	MaxInstances *int `json:"maxInstances,omitempty"`
	// BillingIncrement is that of providers.Billed, or zero. The API shows it only as part of FleetStatus.CostBound.
	BillingIncrement time.Duration `json:"-"`
}

// ProviderPrices is what a provider's instances cost, before tax.
type ProviderPrices struct {
	Currency string `json:"currency,omitempty"` // ISO 4217; empty if nothing is billed or known
	Source   string `json:"source,omitempty"`
	AsOf     string `json:"asOf,omitempty"` // a date, such as 2026-12-01
	// DefaultMachineTypes are the types that an instance may get if its placement names none.
	DefaultMachineTypes []string                 `json:"defaultMachineTypes,omitempty"`
	MachineTypes        map[string]InstancePrice `json:"machineTypes,omitempty"`
	// Other applies to every type that MachineTypes lacks.
	Other InstancePrice `json:"other,omitzero"`
	// Places are the only regions and zones in which the prices hold. If it is empty, they hold in all.
	Places []string `json:"places,omitempty"`
	// Error explains why the backend gave no prices. Any amounts are then from the providers file.
	Error string `json:"error,omitempty"`
}

// InstancePrice is what one instance costs. A nil amount is unknown, which is not zero.
type InstancePrice struct {
	Instance     *float64 `json:"instance,omitempty"` // a month, with its disk
	Address      *float64 `json:"address,omitempty"`  // a month, for its public IPv4 address
	TrafficPerTB *float64 `json:"trafficPerTB,omitempty"`
	// IncludedTB is the outbound traffic that costs nothing in a month.
	IncludedTB float64 `json:"includedTB,omitempty"`
}
