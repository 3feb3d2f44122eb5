package v1

import "time"

// Collection is the status of orphan collection. Unknown times are zero.
type Collection struct {
	EndedAt time.Time // end of the last successful run
	BeganAt time.Time // start of the last run
	NextAt  time.Time // start of the next run
	Paused  bool
	// FailedAt and Failure describe the last run if it failed.
	FailedAt time.Time
	Failure  string
	// Refused reports that the run found implausibly many orphans. It kept some or all at the
	// providers whose Note says so.
	Refused bool
	// Providers holds the results of the last successful or refused run, sorted by name.
	Providers []Collected
	// Unowned holds the instances that run without a proxy, and are still billed. The count is that of the latest drift
	// sweep if there is a recent one, and otherwise that of this run.
	Unowned []UnownedInstances
}

// UnownedInstances counts instances without a proxy. MachineType is empty for the provider's default.
type UnownedInstances struct {
	Provider, MachineType string
	Count                 int
}

// Collected counts instances at one provider. Owned ones have a running owner, TooNew ones are
// too recent to collect, and Uncertain ones are those whose owner could not be determined.
type Collected struct {
	Provider                            string
	Listed, Owned, TooNew               int
	Uncertain, Orphans, Deleted, Failed int
	// Note explains why the provider was skipped or refused.
	Note string
}
