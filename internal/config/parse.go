package config

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/document"
)

const maxPort = 65535

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// ParsePort parses a port from 0 to 65535. The caller adds the setting's name to errors.
func ParsePort(text string) (int, error) {
	n, ok := parseInt(text)
	switch {
	case !ok:
		return 0, fmt.Errorf("%q is not a whole number", text)
	case n < 0 || n > maxPort:
		return 0, fmt.Errorf("%q is not within 0 to %d", text, maxPort)
	default:
		return n, nil
	}
}

func parseInt(text string) (int, bool) {
	n, ok := document.ParseInt(text)
	return int(n), ok && int64(int(n)) == n
}

func setPort(dst *int, text string) error {
	n, err := ParsePort(text)
	*dst = n
	return err
}

// auto derives a limit from the available memory.
const auto = "auto"

// setCount accepts an integer of at least lower, or auto, which it stores as 0.
func setCount(dst *int, text string, lower int) error {
	if strings.EqualFold(text, auto) {
		*dst = 0
		return nil
	}
	n, ok := parseInt(text)
	if !ok || n < lower {
		return fmt.Errorf("%q is neither %s nor a whole number of at least %d", text, auto, lower)
	}
	*dst = n
	return nil
}

func setUpTo(dst *int, text string, upper int) error { return setWithin(dst, text, 0, upper) }

func setWithin(dst *int, text string, lower, upper int) error {
	n, ok := parseInt(text)
	if !ok || n < lower || n > upper {
		return fmt.Errorf("%q is not a whole number within %d to %d", text, lower, upper)
	}
	*dst = n
	return nil
}

// The default of each boolean setting is one of these. Their flags need no value.
const (
	off = "false"
	on  = "true"
)

func setBool(dst *bool, text string) error {
	var ok bool
	if *dst, ok = document.ParseBool(text); !ok {
		return fmt.Errorf("%q is neither true nor false", text)
	}
	return nil
}

// minInterval prevents busy polling of backends.
const minInterval = time.Second

func setInterval(dst *time.Duration, text string) error { return setAtLeast(dst, text, minInterval) }

// setSteadyPoll stores auto as 0, which Load replaces once drift.interval is known.
func setSteadyPoll(dst *time.Duration, text string) error {
	if !strings.EqualFold(text, auto) {
		return setInterval(dst, text)
	}
	*dst = 0
	return nil
}

func setAtLeast(dst *time.Duration, text string, lower time.Duration) error {
	d, ok := document.ParseDuration(text)
	if !ok || d < lower {
		return fmt.Errorf("%q is not a duration of at least %s, such as 2m", text, lower)
	}
	*dst = d
	return nil
}

func setNonEmpty(dst *string, text string) error {
	if text == "" {
		return errors.New(`"" is empty`)
	}
	*dst = text
	return nil
}

func setLabel(dst *string, text string) error {
	if text != "" && !dnsLabel.MatchString(text) {
		return fmt.Errorf("%q is not a DNS label: 1 to 63 of a-z, 0-9 and -, "+
			"beginning and ending with a letter or digit", text)
	}
	*dst = text
	return nil
}

// buildIDPattern matches names that are valid both as image tags and as Temporal build IDs.
var buildIDPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// setMatching accepts an empty value or one that matches allowed.
func setMatching(dst *string, text string, allowed *regexp.Regexp, want string) error {
	if text != "" && !allowed.MatchString(text) {
		return fmt.Errorf("%q is not %s", text, want)
	}
	*dst = text
	return nil
}

func setFormat(dst *string, text string) error {
	format := strings.ToLower(text)
	if format != FormatText && format != FormatJSON {
		return fmt.Errorf("%q is neither %q nor %q", text, FormatText, FormatJSON)
	}
	*dst = format
	return nil
}

func setLevel(dst *slog.Level, text string) error {
	if err := dst.UnmarshalText([]byte(text)); err != nil {
		return fmt.Errorf("%q is not a level: debug, info, warn or error, or one with an offset such as debug-4", text)
	}
	return nil
}

// setOrigins accepts comma-separated origins without wildcards or paths.
func setOrigins(dst *[]string, text string) error {
	var origins []string
	for origin := range strings.SplitSeq(text, ",") {
		origin = strings.TrimSpace(origin)
		if origin == "" {
			continue
		}
		u, err := url.Parse(origin)
		if err != nil || !isHTTP(u) || u.Scheme+"://"+u.Host != origin || strings.Contains(u.Host, "*") {
			return fmt.Errorf("%q is not an origin, such as https://temporal.example or http://127.0.0.1:8233", origin)
		}
		origins = append(origins, origin)
	}
	*dst = origins
	return nil
}

func setRoles(dst *[]Role, text string) error {
	var roles []Role
	for name := range strings.SplitSeq(text, ",") {
		role := Role(strings.ToLower(strings.TrimSpace(name)))
		switch role {
		case RoleWorker, RoleAPI, RoleGateway, RoleOutside:
			roles = append(roles, role)
		default:
			return fmt.Errorf("%q is not a role; use %q, %q, %q or %q", role, RoleWorker, RoleAPI, RoleGateway, RoleOutside)
		}
	}
	if slices.Contains(roles, RoleWorker) && slices.Contains(roles, RoleOutside) {
		return fmt.Errorf("%q combines %q and %q; run the outside role separately, on a network that the proxies reject",
			text, RoleWorker, RoleOutside)
	}
	slices.Sort(roles)
	*dst = slices.Compact(roles)
	return nil
}

// setBaseURL accepts an HTTP or HTTPS URL without credentials, query or fragment.
func setBaseURL(dst *string, text string) error {
	if text == "" {
		*dst = ""
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || !isHTTP(u) || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return fmt.Errorf("%q is not a base URL, such as https://temporal.example or http://127.0.0.1:8233", text)
	}
	*dst = strings.TrimRight(text, "/")
	return nil
}

// isHTTP reports whether u is an http or https URL with a host.
func isHTTP(u *url.URL) bool { return (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" }
