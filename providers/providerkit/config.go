package providerkit

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"time"
)

// ParseDuration returns the positive duration in the setting key, or fallback if text is empty.
func ParseDuration(key, text string, fallback time.Duration) (time.Duration, error) {
	if text == "" {
		return fallback, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%s: %q is not a positive duration, such as 10m", key, text)
	}
	return d, nil
}

// ParseRanges returns the CIDRs in the setting key. It rejects a CIDR with host bits, which would
// allow more addresses than it appears to.
func ParseRanges(key string, ranges []string) ([]netip.Prefix, error) {
	prefixes := make([]netip.Prefix, len(ranges))
	for i, text := range ranges {
		prefix, err := netip.ParsePrefix(text)
		if err != nil || prefix.Masked() != prefix {
			return nil, fmt.Errorf("%s[%d]: %q is not a CIDR, such as 203.0.113.0/24", key, i, text)
		}
		prefixes[i] = prefix
	}
	return prefixes, nil
}

// ErrPlaintextEndpoint is the cause of CheckEndpoint's error for an otherwise valid http URL.
var ErrPlaintextEndpoint = errors.New("would send credentials unencrypted; use https")

// CheckEndpoint validates the setting "endpoint", which overrides an API's URL, such as example.
// It allows http only on loopback.
func CheckEndpoint(endpoint, example string) error {
	if endpoint == "" {
		return nil
	}
	// The error omits the value, because user info or a query could hold a secret.
	u, err := url.Parse(endpoint)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return fmt.Errorf("endpoint: is not the URL of a server, such as %s", example)
	}
	if u.Scheme != "https" && !isLoopback(u.Hostname()) {
		return fmt.Errorf("endpoint: %q %w", u.Scheme+"://"+u.Host, ErrPlaintextEndpoint)
	}
	return nil
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	loopbackIP := err == nil && addr.IsLoopback()
	return host == "localhost" || loopbackIP
}
