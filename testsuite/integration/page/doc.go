// Package page tests the web UI in Chromium against a fake fleet, and takes screenshots. Run it
// with "make test-tools".
package page
