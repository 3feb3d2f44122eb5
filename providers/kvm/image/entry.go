// Package image copies base images into a host's libvirt storage pool. Transfers are streamed,
// can be resumed, and are verified by reading the volume back. Workers that share a pool
// coordinate through lease volumes.
package image

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// Supported image formats.
const (
	FormatQCOW2 = "qcow2"
	FormatRaw   = "raw"
)

// Prefix starts the name of every volume that this package creates.
const Prefix = "image-"

// Entry describes a configured image.
type Entry struct {
	Name   string // used in messages
	URL    string // https, http or file, or an absolute path on the worker
	SHA256 string // 64 hexadecimal digits, of the whole file
	Format string // FormatQCOW2 or FormatRaw
	Size   int64  // bytes; 0 if unknown
}

var sha256Pattern = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// Validate returns an error for the first invalid field. The error redacts URL credentials.
func (e Entry) Validate() error {
	switch {
	case !sha256Pattern.MatchString(e.SHA256):
		return fmt.Errorf("image %q: sha256 %q must be 64 hexadecimal digits", e.Name, e.SHA256)
	case e.Format != FormatQCOW2 && e.Format != FormatRaw:
		return fmt.Errorf("image %q: format %q must be %s or %s", e.Name, e.Format, FormatQCOW2, FormatRaw)
	case e.Size < 0:
		return fmt.Errorf("image %q: size %d must not be negative", e.Name, e.Size)
	}
	_, _, err := e.location()
	return err
}

// Volume returns the name of the image's volume. The name is content-addressed, so changing an
// entry never modifies a volume in use.
func (e Entry) Volume() string { return Prefix + strings.ToLower(e.SHA256) + "." + e.Format }

// location returns either a local path or an HTTP URL.
func (e Entry) location() (path string, address *url.URL, err error) {
	if filepath.IsAbs(e.URL) {
		return e.URL, nil, nil
	}
	parsed, err := url.Parse(e.URL)
	switch {
	case err != nil: // omit err, which quotes the unredacted URL
		return "", nil, fmt.Errorf("image %q: url is not a URL", e.Name)
	case parsed.Scheme == "file" && parsed.Host == "" && filepath.IsAbs(parsed.Path):
		return parsed.Path, nil, nil
	case (parsed.Scheme == "https" || parsed.Scheme == "http") && parsed.Host != "":
		return "", parsed, nil
	}
	return "", nil, fmt.Errorf("image %q: url %q must be https://…, http://…, file:///… or an absolute path",
		e.Name, e.redactedURL())
}

// redactedURL returns the URL without user info, query and fragment, which may hold secrets.
func (e Entry) redactedURL() string {
	parsed, err := url.Parse(e.URL)
	if err != nil {
		return "(not a URL)"
	}
	redacted := url.URL{Scheme: parsed.Scheme, Host: parsed.Host, Path: parsed.Path}
	if parsed.RawQuery != "" {
		return redacted.String() + "?…"
	}
	return redacted.String()
}

// Error is a failed fetch and its class. Err may wrap a libvirt or connection error.
type Error struct {
	Class providers.Class
	Err   error
}

// Error returns the message of the cause.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the class and the cause.
func (e *Error) Unwrap() []error { return []error{e.Class, e.Err} }

func (e Entry) errorf(class providers.Class, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	return &Error{Class: class, Err: fmt.Errorf("image %q from %s: %w", e.Name, e.redactedURL(), cause)}
}
