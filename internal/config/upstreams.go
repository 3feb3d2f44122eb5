package config

import (
	"errors"
	"strings"
	"time"
)

// minUpstreamsRefresh protects the account: vendors limit downloads, and every replica makes its own.
const minUpstreamsRefresh = 10 * time.Second

// Secret is a setting that hides its value when it is printed, logged or encoded.
type Secret string

func (Secret) String() string { return "[redacted]" }

// GoString implements fmt.GoStringer.
func (s Secret) GoString() string { return s.String() }

// MarshalText implements encoding.TextMarshaler.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

func (g Gateway) validateUpstreams() error {
	if g.UpstreamsFile != "" && g.UpstreamsURL != "" {
		return errors.New("gateway.upstreamsURL: conflicts with gateway.upstreamsFile; set only one")
	}
	return nil
}

func upstreamsSettings() []setting {
	return []setting{
		{
			"gateway.upstreamsFile", "gateway-upstreams-file", "", "file of proxies outside the fleet, one per line, " +
				"reloaded on change; without installation, the gateway uses only these and needs no Temporal",
			func(c *Config, v string) error { return setUpstreamsFile(&c.Gateway.UpstreamsFile, v) },
		},
		{
			"gateway.upstreamsURL", "gateway-upstreams-url", "", "URL from which to download the list, instead of " +
				"gateway.upstreamsFile; a secret, so prefer the variable to the flag",
			func(c *Config, v string) error { return setUpstreamsURL(&c.Gateway.UpstreamsURL, v) },
		},
		{
			"gateway.upstreamsRefresh", "gateway-upstreams-refresh", "5m", "interval between downloads of " +
				"gateway.upstreamsURL; at least 10s",
			func(c *Config, v string) error {
				return setAtLeast(&c.Gateway.UpstreamsRefresh, v, minUpstreamsRefresh)
			},
		},
		{
			"gateway.upstreamsScheme", "gateway-upstreams-scheme", "http", "scheme of upstreams that name none: " +
				"http, https or socks5",
			func(c *Config, v string) error { c.Gateway.UpstreamsScheme = strings.ToLower(v); return nil },
		},
		{
			"gateway.upstreamsFormat", "gateway-upstreams-format", "", "layout of the upstream list's lines, such as " +
				"host:port:user:password; unset detects it",
			func(c *Config, v string) error { c.Gateway.UpstreamsFormat = v; return nil },
		},
	}
}

// setUpstreamsFile refuses a URL, which the errors and logs about a file would print.
func setUpstreamsFile(dst *string, text string) error {
	if strings.Contains(text, "://") {
		return errors.New("is a URL; set gateway.upstreamsURL instead")
	}
	*dst = text
	return nil
}

// setUpstreamsURL never quotes the text. It trims the line end that a Secret made from a file has.
func setUpstreamsURL(dst *Secret, text string) error {
	text = strings.TrimSpace(text)
	*dst = Secret(text)
	if text != "" && !isWebURL(text) {
		return errors.New("is not an http or https URL; use one such as https://vendor.example/list?key=KEY, " +
			"without quotes or spaces")
	}
	return nil
}

// HasList reports whether the gateway has a list of upstreams.
func (g Gateway) HasList() bool { return g.UpstreamsFile != "" || g.UpstreamsURL != "" }
