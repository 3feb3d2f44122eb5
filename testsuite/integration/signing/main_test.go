//go:build tools

// Package signing crawls a site that verifies signed requests.
// Run it with `.ci/full signing`.
//
// curl, Scrapy and Chromium go through a rotating Pool. The site verifies each request with npm's web-bot-auth and
// http-message-signatures, and gets the keys from nginx. web-bot-auth can verify only the string form of
// Signature-Agent. The suite also replaces a key under traffic, and requires that a 403 causes neither a retry nor a
// ban.
package signing

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
