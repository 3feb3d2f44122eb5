package telemetry

import (
	"runtime/debug"
	"strings"
)

// shortRevision is the length of an abbreviated commit hash.
const shortRevision = 12

// stamped is set with -ldflags -X in release and image builds.
var stamped string

// Version returns the stamped release version, the module version or the commit hash, in that
// order of preference. Builds with uncommitted changes end in "-dirty".
func Version() string {
	if stamped != "" {
		return stamped
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) string {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return strings.Replace(v, "+dirty", "-dirty", 1)
	}
	revision := settings["vcs.revision"]
	switch {
	case revision == "":
		return "devel"
	case len(revision) > shortRevision:
		revision = revision[:shortRevision]
	}
	if settings["vcs.modified"] == "true" {
		revision += "-dirty"
	}
	return revision
}
