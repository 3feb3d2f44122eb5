package page

import (
	"cmp"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	labelsPath   = "spec.template.labels"
	maxBansPath  = "spec.rotation.maxBans"
	templatePath = "spec.template.spec."
	healthPath   = templatePath + "healthCheck."
	refSyntax    = "NAME/KEY for a shared secret, or NAMESPACE/NAME/KEY"
)

// PoolForm is the view model of the page that creates a Pool.
type PoolForm struct {
	Viewer
	Title string
	Form
	Secrets []Input // and the health check, which may name one
	More    []Input // the less common settings
	Open    bool    // expands More
	Sources poolSources

	providers  []string
	isRejected bool // its values are the user's to correct
}

// NewPoolForm builds the page that creates a Pool. It suggests the given providers.
func NewPoolForm(viewer Viewer, providers []string, key string, s Submission) PoolForm {
	common := commonPoolInputs(providers)
	secrets := secretPoolInputs()
	f := PoolForm{
		Viewer: viewer, Title: "Create a Pool", Form: formOf(key, s, slices.Concat(common, secrets, morePoolInputs())),
		providers: providers, isRejected: len(s.Errors) > 0,
	}
	all := f.Inputs
	f.Inputs = all[:len(common)]
	f.Secrets = all[len(common):][:len(secrets)]
	f.More = all[len(common)+len(secrets):]
	f.Open = needsAttention(f.More)
	return f
}

// needsAttention reports whether folding the inputs away would hide a value or an error.
func needsAttention(inputs []Input) bool {
	return slices.ContainsFunc(inputs, func(in Input) bool { return in.Value != "" || in.Error != "" })
}

// Write renders the page as HTML.
func (f PoolForm) Write(w io.Writer) error { return write(w, "pool_form", f) }

func commonPoolInputs(providers []string) []Input {
	provider := ""
	if len(providers) == 1 {
		provider = providers[0]
	}
	return []Input{
		{ID: "name", Label: "Name", Example: "shop", Required: true, paths: []string{"metadata.name"}},
		{ID: "namespace", Label: "Namespace", Value: "default", Required: true, paths: []string{"metadata.namespace"}},
		{
			ID: "replicas", Label: "Replicas", Value: "3", Numeric: true, Required: true,
			Help: "How many proxies to keep ready.", paths: []string{"replicas", "spec.replicas"},
		},
		{
			ID: "maxAge", Label: "Maximum age", Example: "1h", Help: "Members are rotated at this age; never if empty.",
			paths: []string{"spec.rotation.maxAge"},
		},
		{
			ID: "provider", Label: "Provider", Value: provider, Suggestions: providers, Required: true,
			paths: []string{templatePath + "provider"},
		},
		{ID: "port", Label: "Port", Value: "3128", Numeric: true, Required: true, paths: []string{templatePath + "port"}},
		{
			ID: "labels", Label: "Labels", Example: "team=shop, tier=gold", Help: "Every member carries them.",
			paths: []string{labelsPath},
		},
		{
			ID: "idleAfter", Label: "Idle after", Example: "30m", Help: "Unused for this long, it shrinks to 0 until a request.",
			paths: []string{"spec.idle"},
		},
	}
}

func secretPoolInputs() []Input {
	return []Input{
		{
			ID: "cloudInit", Label: "Cloud-init secret", Expected: true, Help: "Installs the proxy on a VM.",
			paths: []string{templatePath + "cloudInit"},
		},
		{
			ID: "authRef", Label: "Login secret", Expected: true, Help: "The user and password of each proxy.",
			paths: []string{templatePath + "authRef"},
		},
		{
			ID: "tls", Label: "Certificate secret", Expected: true, Help: "Gives the proxy on a VM its TLS.",
			paths: []string{templatePath + "tls"},
		},
		{ID: "withoutSecrets", Label: "Allow empty secrets", Checkbox: true},
		{
			ID: "healthTarget", Label: "Health target", Help: "What probes connect to; the provider's if empty.",
			paths: []string{healthPath + "target"},
		},
		{
			ID: "replaceAfter", Label: "Replace if unhealthy for", Example: "10m", paths: []string{healthPath + "replaceAfter"},
		},
		{
			ID: "healthAuthRef", Label: "Login secret of probes", Help: "Only if there is no login secret above.",
			paths: []string{healthPath + "proxyAuthRef"},
		},
		{ID: "healthDisabled", Label: "Turn the health check off", Checkbox: true, paths: []string{healthPath + "disabled"}},
	}
}

func morePoolInputs() []Input {
	const placement = templatePath + "placement."
	return []Input{
		{ID: "region", Label: "Region", paths: []string{placement + "region"}},
		{ID: "zone", Label: "Zone", paths: []string{placement + "zone"}},
		{ID: "machineType", Label: "Machine type", paths: []string{placement + "machineType"}},
		{ID: "image", Label: "Image", paths: []string{placement + "image"}},
		{
			ID: "maxBans", Label: "Maximum bans", Example: "1", Numeric: true,
			Help: "A member is replaced once this many sites have banned it; never if empty.", paths: []string{maxBansPath},
		},
		{
			ID: "maxSurge", Label: "Maximum surge", Example: string(v1.DefaultMaxSurge),
			Help: "Extra members during a rollout.", paths: []string{"spec.rollout.maxSurge"},
		},
		{
			ID: "maxUnavailable", Label: "Maximum unavailable", Example: "0",
			Help: "Members that a rollout may leave unready.", paths: []string{"spec.rollout.maxUnavailable"},
		},
		{
			ID: "minReady", Label: "Minimum ready time", Example: "2m",
			Help: "How long a new member must stay ready before it replaces another.", paths: []string{"spec.rollout.minReady"},
		},
	}
}

// ParsePool reads a submitted PoolForm. It returns a *v1.FieldError for each text that it cannot
// convert, and leaves validation to the API.
func ParsePool(form url.Values) (v1.Pool, []error) {
	get := func(id string) string { return strings.TrimSpace(form.Get(id)) }
	scale, replicasErr := ParseScale(form)
	port, portErr := parseInt(templatePath+"port", get("port"))
	maxBans, maxBansErr := parseInt(maxBansPath, cmp.Or(get("maxBans"), "0"))
	labels, labelsErr := parseLabels(get("labels"))
	cloudInit, cloudInitErr := parseSecretRef(templatePath+"cloudInit.secretRef", get("cloudInit"))
	login, loginErr := parseSecretRef(templatePath+"authRef", get("authRef"))
	certificate, tlsErr := parseSecretRef(templatePath+"tls", get("tls"))
	probeLogin, probeLoginErr := parseSecretRef(healthPath+"proxyAuthRef", get("healthAuthRef"))
	errs := []error{replicasErr, portErr, labelsErr, cloudInitErr, loginErr, tlsErr, probeLoginErr, maxBansErr}
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })

	return v1.Pool{
		Kind: v1.KindPool, Metadata: v1.Metadata{Namespace: get("namespace"), Name: get("name")},
		Spec: v1.PoolSpec{
			Replicas: scale.Replicas,
			Template: v1.PoolTemplate{Labels: labels, Spec: v1.ProxySpec{
				Provider: get("provider"), Port: port, CloudInit: v1.CloudInit{SecretRef: cloudInit},
				AuthRef: login, TLS: certificate,
				HealthCheck: v1.HealthCheck{
					Disabled: get("healthDisabled") != "", Target: get("healthTarget"),
					ReplaceAfter: v1.Duration(get("replaceAfter")), ProxyAuthRef: probeLogin,
				},
				Placement: v1.Placement{
					Region: get("region"), Zone: get("zone"), MachineType: get("machineType"), Image: get("image"),
				},
			}},
			Rotation: v1.Rotation{MaxAge: v1.Duration(get("maxAge")), MaxBans: maxBans},
			Idle:     v1.Idle{After: v1.Duration(get("idleAfter"))},
			Rollout: v1.Rollout{
				MaxSurge: v1.IntOrPercent(get("maxSurge")), MaxUnavailable: v1.IntOrPercent(get("maxUnavailable")),
				MinReady: v1.Duration(get("minReady")),
			},
		},
	}, errs
}

// ParseScale reads the replicas of a submitted form.
func ParseScale(form url.Values) (v1.Scale, error) {
	n, err := parseInt("replicas", strings.TrimSpace(form.Get("replicas")))
	return v1.Scale{Replicas: &n}, err
}

func parseInt(field, text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, &v1.FieldError{Field: field, Value: text, Problem: "is not a whole number"}
	}
	return n, nil
}

func parseLabels(text string) (map[string]string, error) {
	labels := map[string]string{}
	for pair := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, &v1.FieldError{Field: labelsPath, Value: pair, Problem: "is not KEY=VALUE, such as team=shop"}
		}
		if _, repeated := labels[key]; repeated {
			return nil, &v1.FieldError{Field: labelsPath, Value: key, Problem: "appears twice; give it once"}
		}
		labels[key] = value
	}
	return labels, nil
}

// parseSecretRef does not quote the text, which may be the secret itself.
func parseSecretRef(field, text string) (ref *v1.SecretRef, err error) {
	switch parts := strings.Split(text, "/"); {
	case text == "":
	case len(parts) == 2:
		ref = &v1.SecretRef{Name: parts[0], Key: parts[1]}
	case len(parts) == 3:
		ref = &v1.SecretRef{Namespace: parts[0], Name: parts[1], Key: parts[2]}
	default:
		err = &v1.FieldError{Field: field, Problem: "is not a reference; write " + refSyntax}
	}
	return ref, err
}
