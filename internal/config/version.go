package config

import (
	"fmt"
	"slices"
	"strings"
)

// Version is the settings with one text of their file.
type Version struct {
	Config
	Text []byte

	// By key. The values may be secret.
	inFile, effective map[string]string
	from              map[string]string
}

// liveSettings returns the settings that a running gateway reloads.
func liveSettings() []setting {
	return slices.Concat(
		gatewayLimitSettings(), sharingSettings(), identitySettings(), budgetSettings(), gatewayTimeoutSettings(),
		interceptSettings(),
	)
}

// IsLive reports whether an edit of a setting applies without a restart.
func IsLive(key string) bool {
	return slices.ContainsFunc(liveSettings(), func(s setting) bool { return s.key == key })
}

// Changed returns the keys whose values differ from those of old, sorted.
func (v Version) Changed(old Version) (keys []string) {
	for _, s := range settings() {
		if v.effective[s.key] != old.effective[s.key] {
			keys = append(keys, s.key)
		}
	}
	return keys
}

// Overridden describes the edits of the file since old that have no effect, because a variable or a flag takes
// precedence.
func (v Version) Overridden(old Version) (edits []string) {
	for _, s := range settings() {
		edited := v.inFile[s.key] != old.inFile[s.key]
		if edited && v.inFile[s.key] != v.effective[s.key] {
			edits = append(edits, fmt.Sprintf("%s (set by %s)", s.key, v.from[s.key]))
		}
	}
	return edits
}

// Locate returns the text of err. To each line that starts with a key, it adds where that is set, unless the line says
// so.
func (v Version) Locate(err error) string {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		key, _, _ := strings.Cut(line, ":")
		if from, isSet := v.from[key]; isSet && !strings.Contains(line, from) {
			lines[i] += " (from " + from + ")"
		}
	}
	return strings.Join(lines, "\n")
}
