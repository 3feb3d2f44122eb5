package request

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/discovery"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// HealthValues are the values of a proxy list's health parameter.
var HealthValues = []string{"true", "false", "unknown"}

var booleans = []string{"true", "false"}

var enumerations = map[string][]string{
	"failed": booleans, "force": booleans, "shuffle": booleans, "skipCleanup": booleans,
	"format":  asStrings(discovery.Formats()),
	"health":  HealthValues,
	"healthy": asStrings(discovery.Healths()),
	"live":    {"off"},
	"order":   traffictext.Orders(),
	"phase":   append(asStrings(v1.Phases()), asStrings(v1.PoolPhases())...),
}

// Enumeration returns the values that a query parameter can have on any route, or nil if it is
// not enumerated. A route may allow fewer.
func Enumeration(parameter string) []string { return enumerations[parameter] }

func asStrings[S ~string](values []S) []string {
	names := make([]string, len(values))
	for i, value := range values {
		names[i] = string(value)
	}
	return names
}
