package providertest

import (
	"context"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Lab holds the hooks through which the suite inspects the backend and injects faults. All are
// optional: Run skips and logs the rows that need a missing hook. If a hook returns a function,
// its effect lasts until that function is called.
type Lab struct {
	// Reopen returns a new provider for the same backend, as after a restart.
	Reopen func(t *testing.T, p providers.Provider) providers.Provider
	// Neighbour returns a provider for the same backend and another installation.
	Neighbour func(t *testing.T, p providers.Provider, installation string) providers.Provider
	// Plant adds an unmarked instance and one from another installation. It returns their IDs
	// and removes them when the test ends.
	Plant func(t *testing.T, p providers.Provider) []string
	// Squat adds an instance with the name and marks of req, except for the missing mark, and
	// removes it when the test ends.
	Squat func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string)
	// Orphan adds the first secondary resource that Create would, without an instance. It must
	// be too old to belong to a create in progress.
	Orphan func(t *testing.T, p providers.Provider, req providers.CreateRequest)
	// Leftovers returns every backend resource of the UID, whether listed or not.
	Leftovers func(t *testing.T, p providers.Provider, uid string) []string
	// Delivered returns the user-data that the guest receives.
	Delivered func(t *testing.T, p providers.Provider, id string) []byte
	// MaxCloudInit is the backend's user-data limit in bytes. Zero means no limit.
	MaxCloudInit int
	// MaxBinaryCloudInit is the limit for binary user-data, if it is lower.
	MaxBinaryCloudInit int
	// Backend passes the context of every later backend call to observe. Create must trigger it
	// at least once.
	Backend func(t *testing.T, p providers.Provider, observe func(context.Context))

	// Unprepare undoes Prepare, so that Create fails until Prepare runs again.
	Unprepare func(t *testing.T, p providers.Provider) (restore func())
	// Break makes the backend unreachable.
	Break func(t *testing.T, p providers.Provider) (heal func())
	// Stall makes the backend accept calls without responding.
	Stall func(t *testing.T, p providers.Provider) (release func())
	// HalfWay interrupts each Create after some of its resources exist, with either a backend
	// error or a panic, which simulates a worker crash.
	HalfWay func(t *testing.T, p providers.Provider) (heal func())
	// Part describes a zone or host that can fail independently.
	Part *Part
	// Mount changes the credential at the source that p reads it from.
	Mount func(t *testing.T, p providers.Provider, c Credential)
	// Refuse makes the backend reject a well-formed credential.
	Refuse func(t *testing.T, p providers.Provider) (restore func())
	// Exhaust removes all capacity for new instances.
	Exhaust func(t *testing.T, p providers.Provider) (restore func())
	// Confuse fails every call with a not-found error about something other than the instance,
	// such as a route or an image.
	Confuse func(t *testing.T, p providers.Provider) (restore func())
	// Silence stops address discovery, as if there were no DHCP lease or guest agent.
	Silence func(t *testing.T, p providers.Provider) (restore func())
	// Lag hides new instances from reads for a while.
	Lag func(t *testing.T, p providers.Provider) (restore func())
	// Throttle makes the backend reject every call for exceeding its rate limit.
	Throttle func(t *testing.T, p providers.Provider) (restore func())
	// DeleteBetweenPages makes the backend list two instances per page, and remove the next of ids
	// at once each time it has served a page.
	DeleteBetweenPages func(t *testing.T, p providers.Provider, ids []string) (restore func())
	// FailLate makes the backend accept the next create and then fail it with class.
	FailLate func(t *testing.T, p providers.Provider, class providers.Class)
	// LateClasses are the classes that FailLate can produce, for a backend that does not tell all
	// causes apart. Default: all that fit the profile.
	LateClasses []providers.Class
	// Lock makes a backend task lock the instance.
	Lock func(t *testing.T, p providers.Provider, id string) (unlock func())
	// PowerOff stops the instance out of band.
	PowerOff func(t *testing.T, p providers.Provider, id string)
	// Odd makes the backend report an unknown state for the instance.
	Odd func(t *testing.T, p providers.Provider, id string)
	// CallWithin is how soon a provider with per-call timeouts must abandon a stalled call.
	// Configure the provider with a short timeout to match.
	CallWithin time.Duration
}

// Part is a zone or host. Place directs a request to it, and Cut makes it unreachable.
type Part struct {
	Name  string // as reported in Inventory.Omitted
	Place func(req *providers.CreateRequest)
	Cut   func(t *testing.T, p providers.Provider) (heal func())
}

// Credential is a credential state for Lab.Mount.
type Credential int

// Credential states.
const (
	CredentialMissing    Credential = iota
	CredentialUnreadable            // present but malformed
	CredentialRotated               // replaced; the backend accepts only the new one
)

// when builds a Row.applies function from a predicate and a skip reason.
func when(applies func(providers.Profile) bool, skipReason string) func(providers.Profile) string {
	return func(p providers.Profile) string {
		if applies(p) {
			return ""
		}
		return skipReason
	}
}
