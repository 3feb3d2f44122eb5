package kubernetes

import (
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	strict "sigs.k8s.io/json"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// template is a validated podTemplate as JSON. nil changes nothing.
type template []byte

// templateFields lists the fields that a podTemplate may set.
type templateFields struct {
	Metadata struct {
		Labels      map[string]string `json:"labels"`
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec corev1.PodSpec `json:"spec"`
}

func resolveTemplate(c Config, set *settings) error {
	raw := strings.TrimSpace(string(c.PodTemplate))
	if raw == "" || raw == "null" {
		return nil
	}
	if err := checkTemplate(c.PodTemplate); err != nil {
		return fmt.Errorf("podTemplate: %w", err)
	}
	set.template = template(raw)
	// Try a merge now, so that an unusable template fails when the configuration is loaded.
	if _, err := set.template.apply(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{}, Spec: corev1.PodSpec{}}); err != nil {
		return err
	}
	return nil
}

// checkTemplate rejects unknown keys other than merge directives. Errors omit values, which may
// be secret.
func checkTemplate(raw json.RawMessage) error {
	var decoded any
	if err := json.Unmarshal(raw, &decoded); err != nil {
		return fmt.Errorf("must be an object with metadata and spec")
	}
	stripped, err := json.Marshal(withoutDirectives(decoded))
	if err != nil {
		return err
	}
	var checked templateFields
	unknown, err := strict.UnmarshalStrict(stripped, &checked)
	if err != nil {
		return fmt.Errorf("does not match the Pod schema: %w", err)
	}
	if len(unknown) > 0 {
		return unknown[0]
	}
	for _, keys := range []map[string]string{checked.Metadata.Labels, checked.Metadata.Annotations} {
		for _, key := range sortedKeys(keys) {
			if providers.IsMark(key) {
				return fmt.Errorf("metadata: %q is reserved for egressfleet; use another key", key)
			}
		}
	}
	return nil
}

// withoutDirectives removes strategic merge directives such as $patch.
func withoutDirectives(value any) any {
	switch v := value.(type) {
	case map[string]any:
		out := map[string]any{}
		for key, member := range v {
			if !strings.HasPrefix(key, "$") {
				out[key] = withoutDirectives(member)
			}
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, member := range v {
			out[i] = withoutDirectives(member)
		}
		return out
	default:
		return value
	}
}

// apply returns pod with the template merged in.
func (t template) apply(pod *corev1.Pod) (*corev1.Pod, error) {
	if len(t) == 0 {
		return pod, nil
	}
	base, err := json.Marshal(pod)
	if err != nil {
		return nil, err
	}
	patched, err := strategicpatch.StrategicMergePatch(base, t, corev1.Pod{})
	if err != nil {
		return nil, providerkit.Permanentf("podTemplate: merge failed: %w", err)
	}
	merged := new(corev1.Pod)
	if err := json.Unmarshal(patched, merged); err != nil {
		return nil, providerkit.Permanentf("podTemplate: the result is not a valid Pod: %w", err)
	}
	return merged, nil
}
