//go:build linux

package kubelab

import (
	"context"
	"os/exec"
	"strings"
)

// mirror holds apt's mirror settings, which debootstrap does not read itself. Empty fields
// select debootstrap's defaults.
type mirror struct {
	url   string
	proxy []string // environment variables
}

func findMirror(ctx context.Context) (m mirror) {
	if targets, err := exec.CommandContext(ctx, "apt-get", "indextargets").Output(); err == nil {
		m.url = mirrorOf(string(targets), squidRelease)
	}
	for key, name := range map[string]string{
		"Acquire::http::Proxy": "http_proxy", "Acquire::https::Proxy": "https_proxy",
	} {
		text, err := exec.CommandContext(ctx, "apt-config", "shell", "p", key).Output() //nolint:gosec // fixed arguments
		if url := shellValue(string(text)); err == nil && strings.Contains(url, "://") {
			m.proxy = append(m.proxy, name+"="+url)
		}
	}
	return m
}

// mirrorOf picks a mirror from the output of `apt-get indextargets`. It falls back to the mirror
// of another release, since Debian mirrors carry all of them.
func mirrorOf(targets, release string) (url string) {
	for stanza := range strings.SplitSeq(targets, "\n\n") {
		values := fields(stanza)
		site := values["Site"]
		if values["Label"] != "Debian" || values["Component"] != "main" || !supportedScheme(site) {
			continue
		}
		if values["Codename"] == release {
			return site
		}
		if url == "" {
			url = site
		}
	}
	return url
}

func fields(stanza string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(stanza) {
		if key, value, found := strings.Cut(line, ": "); found {
			values[key] = strings.TrimSpace(value)
		}
	}
	return values
}

// supportedScheme reports whether debootstrap can fetch from url.
func supportedScheme(url string) bool {
	for _, scheme := range []string{"http://", "https://", "file:/"} {
		if strings.HasPrefix(url, scheme) {
			return true
		}
	}
	return false
}

// shellValue extracts the value from p='value'.
func shellValue(text string) string {
	_, value, _ := strings.Cut(strings.TrimSpace(text), "=")
	return strings.Trim(value, "'")
}
