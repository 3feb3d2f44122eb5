//go:build integration && linux

package kubernetes

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

// documentedRules returns the rules of the shipped Role, after checking that the guide shows the
// same.
func documentedRules(t *testing.T) (rules []rbacv1.PolicyRule) {
	t.Helper()
	rules = shippedRules(t, installation)
	guide := fleettest.ReadRepoFile(t, "docs/providers/kubernetes.md")
	require.Equal(t, rules, rulesOf(t, guide), "the guide's Role differs from the shipped one")
	return rules
}

func shippedRules(t *testing.T, installation string) []rbacv1.PolicyRule {
	t.Helper()
	return kubeapi.Rules(t, fleettest.RepoPath(t, "deploy/kubernetes/rbac.yaml"), installation)
}

// rulesOf returns the rules of the only Role in a page's YAML blocks.
func rulesOf(t *testing.T, page string) (rules []rbacv1.PolicyRule) {
	t.Helper()
	for _, block := range regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```").FindAllStringSubmatch(page, -1) {
		for part := range strings.SplitSeq(block[1], "---\n") {
			var role rbacv1.Role
			if yaml.Unmarshal([]byte(part), &role) == nil && role.Kind == "Role" {
				require.Empty(t, rules, "the guide has one Role")
				rules = role.Rules
			}
		}
	}
	return rules
}

// permission is one verb on one resource, optionally limited to a name.
type permission struct{ group, resource, verb, name string }

func permissions(rules []rbacv1.PolicyRule) (all []permission) {
	for _, rule := range rules {
		names := rule.ResourceNames
		if len(names) == 0 {
			names = []string{""}
		}
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					for _, name := range names {
						all = append(all, permission{group, resource, verb, name})
					}
				}
			}
		}
	}
	return all
}

// auditEvent is an entry of the API server's audit log.
type auditEvent struct {
	Verb           string
	User           struct{ Username string }
	ObjectRef      struct{ APIGroup, Namespace, Resource, Name string }
	ResponseStatus struct{ Code int }
	RequestURI     string
}

// requests returns the provider's audited requests in the tenant's namespace.
func (tn *tenant) requests() (all []auditEvent) {
	tn.t.Helper()
	text, err := os.ReadFile(tn.Log("audit"))
	require.NoError(tn.t, err)
	for line := range strings.Lines(string(text)) {
		var a auditEvent
		if json.Unmarshal([]byte(line), &a) == nil && a.User.Username == user && a.ObjectRef.Namespace == tn.namespace {
			all = append(all, a)
		}
	}
	require.NotEmpty(tn.t, all)
	return all
}
