package gcefake

import "time"

// Pace sets the duration of each simulated step. A step of zero completes by the next request.
type Pace struct {
	Pending time.Duration // time an operation spends in PENDING
	Running time.Duration // time an operation spends in RUNNING
	// Provisioning and Staging are the states of a new instance before RUNNING. They are timed
	// from the insert, independently of its operation.
	// https://cloud.google.com/compute/docs/instances/instance-lifecycle
	Provisioning time.Duration
	Staging      time.Duration
	Address      time.Duration // delay from RUNNING to the external address
	// Stopping and Deprovisioning are the states of an instance that is being deleted. In both
	// it holds its name and counts towards quotas.
	Stopping       time.Duration
	Deprovisioning time.Duration
	// GetLag and ListLag hide a new instance from get and from lists.
	GetLag  time.Duration
	ListLag time.Duration
	// Retention is how long a DONE operation is stored. Zero means forever. Google documents
	// only that it is limited.
	// https://cloud.google.com/compute/docs/reference/rest/v1/zoneOperations/get
	Retention time.Duration
}
