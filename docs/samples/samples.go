// Package samples contains example manifests and configuration files, with a directory for
// each provider type. It embeds the proxies that "starter dev" applies.
package samples

import _ "embed"

// Proxies is a YAML manifest of two proxies on the local provider.
//
//go:embed proxies.yaml
var Proxies []byte
