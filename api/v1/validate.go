package v1

import (
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// FieldError describes an invalid field. Value never holds a secret.
type FieldError struct {
	Field   string
	Value   string
	Problem string
}

// Error names the field and quotes the start of the value, unless the value is missing.
func (e *FieldError) Error() string {
	if e.Missing() {
		return e.Field + " " + e.Problem
	}
	return fmt.Sprintf("%s: %q %s", e.Field, truncate(e.Value), e.Problem)
}

// Missing reports whether the problem is that a required field was left out.
func (e *FieldError) Missing() bool { return strings.HasPrefix(e.Problem, "is required") }

const (
	maxPlacement = 253
	maxPort      = 65535
	maxQuotedLen = 80 // bytes of a value quoted in an error
	// reservedLabels is the prefix of instance marks.
	reservedLabels = "proxy-operator-"
)

var (
	dnsLabel   = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	dnsDomain  = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$`)
	labelPart  = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$`)
	secretPart = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,252}$`)
)

// IsName reports whether s is a DNS-1123 label, as the names of namespaces, proxies, providers
// and installations must be.
func IsName(s string) bool { return dnsLabel.MatchString(s) }

// NamesOf splits "namespace/name" and reports whether both parts are valid names.
func NamesOf(owner string) (namespace, name string, ok bool) {
	namespace, name, ok = strings.Cut(owner, "/")
	if !ok || !IsName(namespace) || !IsName(name) {
		return "", "", false
	}
	return namespace, name, true
}

// Validate returns nil or a *FieldError about the names or the labels.
func (m Metadata) Validate() error {
	if err := validateName("metadata.namespace", m.Namespace); err != nil {
		return err
	}
	if err := validateName("metadata.name", m.Name); err != nil {
		return err
	}
	return ValidateLabels(m.Labels)
}

// Validate returns nil or a *FieldError.
func (s ProxySpec) Validate() error {
	if err := validateName("spec.provider", s.Provider); err != nil {
		return err
	}
	if s.Port == 0 {
		return &FieldError{"spec.port", "0", "is required; use 1 to 65535"}
	}
	if s.Port < 1 || s.Port > maxPort {
		return &FieldError{"spec.port", fmt.Sprint(s.Port), "is out of range; use 1 to 65535"}
	}
	for _, check := range []func() error{
		s.Placement.validate, s.CloudInit.validate, s.HealthCheck.validate, s.Deadlines.validate, s.validateDrainTimeout,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	if err := s.AuthRef.validate("spec.authRef"); err != nil {
		return err
	}
	return s.TLS.validate("spec.tls")
}

func (s ProxySpec) validateDrainTimeout() error {
	const field = "spec.drainTimeout"
	if s.DrainTimeout.Or(0) > MaxDrainTimeout {
		return &FieldError{field, truncate(string(s.DrainTimeout)), "is out of range; use 0s to 24h"}
	}
	return s.DrainTimeout.validate(field)
}

// ValidateIn is Validate for a proxy in the given namespace. It also refuses references
// to another namespace's secrets.
func (s ProxySpec) ValidateIn(namespace string) error {
	if err := s.Validate(); err != nil {
		return err
	}
	if err := s.CloudInit.SecretRef.validateIn("spec.cloudInit.secretRef", namespace); err != nil {
		return err
	}
	if err := s.AuthRef.validateIn("spec.authRef", namespace); err != nil {
		return err
	}
	if err := s.TLS.validateIn("spec.tls", namespace); err != nil {
		return err
	}
	return s.HealthCheck.ProxyAuthRef.validateIn("spec.healthCheck.proxyAuthRef", namespace)
}

func (r *SecretRef) validateIn(field, namespace string) error {
	if r == nil || r.Namespace == "" || r.Namespace == namespace {
		return nil
	}
	return &FieldError{
		field + ".namespace", truncate(r.Namespace),
		fmt.Sprintf("is not the proxy's namespace; use %q, or omit it for a shared secret", truncate(namespace)),
	}
}

// ValidateLabels returns a *FieldError unless the labels follow Kubernetes syntax and avoid the
// prefix of instance marks.
func ValidateLabels(labels map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		prefix, part, prefixed := strings.Cut(key, "/")
		if !prefixed {
			prefix, part = "", key
		}
		switch {
		case strings.HasPrefix(key, reservedLabels), strings.HasPrefix(part, reservedLabels):
			return &FieldError{"metadata.labels", truncate(key), "uses a prefix reserved for instance marks"}
		case !labelPart.MatchString(part), prefixed && (len(prefix) > maxPlacement || !dnsDomain.MatchString(prefix)):
			return &FieldError{"metadata.labels", truncate(key), "is not a label key"}
		}
		if v := labels[key]; v != "" && !labelPart.MatchString(v) {
			return &FieldError{"metadata.labels." + key, truncate(v), "is not a label value"}
		}
	}
	return nil
}

// NameRule says in words what IsName accepts.
const NameRule = "a DNS label: 1 to 63 of a-z, 0-9 and -, beginning and ending with a letter or digit"

func validateName(field, value string) error {
	switch {
	case IsName(value):
		return nil
	case value == "":
		return &FieldError{field, "", "is required; use " + NameRule}
	default:
		return &FieldError{field, truncate(value), "is not " + NameRule}
	}
}

func (p Placement) validate() error {
	for _, f := range []struct{ field, value string }{
		{"region", p.Region}, {"zone", p.Zone}, {"machineType", p.MachineType}, {"image", p.Image},
	} {
		if len(f.value) > maxPlacement {
			return &FieldError{
				"spec.placement." + f.field, truncate(f.value),
				fmt.Sprintf("has %d characters, more than %d", len(f.value), maxPlacement),
			}
		}
		if strings.ContainsFunc(f.value, unicode.IsControl) {
			return &FieldError{"spec.placement." + f.field, truncate(f.value), "has a control character"}
		}
	}
	return nil
}

func (c CloudInit) validate() error {
	set := 0
	for _, present := range []bool{c.Inline != "", c.InlineBase64 != "", c.SecretRef != nil} {
		if present {
			set++
		}
	}
	if set > 1 {
		return &FieldError{
			"spec.cloudInit", fmt.Sprintf("%d fields", set),
			"has more than one of inline, inlineBase64 and secretRef",
		}
	}
	if _, err := base64.StdEncoding.DecodeString(c.InlineBase64); err != nil {
		return &FieldError{
			"spec.cloudInit.inlineBase64", fmt.Sprintf("%d characters", len(c.InlineBase64)),
			"is not standard base64",
		}
	}
	if size := len(c.Bytes()); size > MaxInlineCloudInit {
		return &FieldError{
			"spec.cloudInit", fmt.Sprintf("%d bytes", size),
			fmt.Sprintf("is more than %d bytes; use secretRef", MaxInlineCloudInit),
		}
	}
	return c.SecretRef.validate("spec.cloudInit.secretRef")
}

// Validate returns nil or a *FieldError.
func (r *SecretRef) Validate() error { return r.validate("secretRef") }

func (r *SecretRef) validate(field string) error {
	if r == nil {
		return nil
	}
	const form = "use letters, digits, -, _ and ."
	for _, f := range []struct{ name, value string }{{"name", r.Name}, {"key", r.Key}} {
		switch {
		case f.value == "":
			return &FieldError{field + "." + f.name, "", "is required; " + form}
		case !secretPart.MatchString(f.value):
			return &FieldError{field + "." + f.name, truncate(f.value), "is not a valid secret " + f.name + "; " + form}
		}
	}
	if r.Namespace != "" {
		return validateName(field+".namespace", r.Namespace)
	}
	return nil
}

func (h HealthCheck) validate() error {
	if err := h.ReplaceAfter.validate("spec.healthCheck.replaceAfter"); err != nil {
		return err
	}
	if len(h.Target) > maxPlacement {
		return &FieldError{"spec.healthCheck.target", truncate(h.Target), "is too long; use at most 253 characters"}
	}
	return h.ProxyAuthRef.validate("spec.healthCheck.proxyAuthRef")
}

func (d Deadlines) validate() error {
	for _, f := range []struct {
		field string
		value Duration
	}{{"provisioning", d.Provisioning}, {"firstHealthy", d.FirstHealthy}, {"delete", d.Delete}} {
		if err := f.value.validate("spec.deadlines." + f.field); err != nil {
			return err
		}
	}
	return nil
}

// truncate shortens a value for an error message.
func truncate(value string) string {
	if len(value) > maxQuotedLen {
		return strings.ToValidUTF8(value[:maxQuotedLen], "") + "…"
	}
	return value
}
