// Package labelselector parses the label selectors of API requests and commands.
package labelselector

import (
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Parse parses a Kubernetes label selector. An empty one matches everything.
func Parse(text string) (labels.Selector, error) {
	if text == "" {
		return labels.Everything(), nil
	}
	selector, err := labels.Parse(text)
	if err != nil || strings.Contains(text, "\x00") { // Parse ignores everything after a NUL
		return nil, &v1.FieldError{
			Field: "labels", Value: text,
			Problem: "is not a label selector, such as team=crawlers,tier in (gold, silver),!old",
		}
	}
	return selector, nil
}
