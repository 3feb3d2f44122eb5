package healthrule

import (
	"fmt"

	"github.com/egressfleet/egressfleet/activities/probe"
)

// ParseTargets reads the settings health.target and health.fallbackTarget. Each result is zero if its setting is empty.
func ParseTargets(targetText, fallbackText string) (target, fallback probe.Target, err error) {
	if target, err = probe.ParseTarget(targetText); err != nil {
		return target, fallback, fmt.Errorf("health.target: %w", err)
	}
	if fallback, err = probe.ParseTarget(fallbackText); err != nil {
		return target, fallback, fmt.Errorf("health.fallbackTarget: %w", err)
	}
	if target.IsZero() && !fallback.IsZero() {
		return target, fallback, fmt.Errorf("health.fallbackTarget: %q has no target to stand in for; "+
			"set health.target too, or remove it", fallbackText)
	}
	return target, fallback, nil
}
