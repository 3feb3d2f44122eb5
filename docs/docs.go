// Package docs embeds the pages that "egressfleet help" prints, because an installed user has no copy of this
// directory.
package docs

import "embed"

// HelpPages holds those pages, under their paths in this directory. Which pages it has may change.
//
//go:embed providers/*.md guides/run.md guides/sites.md guides/tls.md
//go:embed samples/aws/policy.json samples/digitalocean/scopes.txt
var HelpPages embed.FS
