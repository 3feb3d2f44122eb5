package kubeapi

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// Rule is an RBAC rule.
type Rule = rbacv1.PolicyRule

// shippedInstallation is the installation name used in deploy/kubernetes.
const shippedInstallation = "production"

// Rules reads the Role or ClusterRole in the first YAML document at path, and adapts its
// resource names to installation.
func Rules(t testing.TB, path, installation string) []Rule {
	t.Helper()
	data, err := os.ReadFile(path) //nolint:gosec // a file of the repository
	require.NoError(t, err)
	first, _, found := strings.Cut(string(data), "\n---\n")
	require.True(t, found, "%s must contain a role and its binding", path)
	var role struct {
		rbacv1.Role
		AggregationRule any `json:"aggregationRule"`
	}
	require.NoError(t, yaml.UnmarshalStrict([]byte(first), &role))
	require.NotEmpty(t, role.Rules, path)
	for _, r := range role.Rules {
		for i, name := range r.ResourceNames {
			r.ResourceNames[i] = strings.ReplaceAll(name, shippedInstallation, installation)
		}
	}
	return role.Rules
}

// Grant adds rules.
func (s *Server) Grant(rules []Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules = append(slices.Clone(s.rules), rules...)
}

// Used returns the distinct permissions exercised so far, such as "get pods".
func (s *Server) Used() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.used)
}

// allowed reports whether the rules permit a. As in a real cluster, any authenticated user may
// read the version and readiness and review their own access.
func (s *Server) allowed(a Action) bool {
	if a.Resource == "version" || a.Resource == "readyz" || a.Resource == "selfsubjectaccessreviews" {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ok := granted(s.rules, a)
	if permission := a.Verb + " " + a.Resource; ok && !slices.Contains(s.used, permission) {
		s.used = append(s.used, permission)
	}
	return ok
}

func granted(rules []Rule, a Action) bool {
	return slices.ContainsFunc(rules, func(r Rule) bool {
		return slices.Contains(r.APIGroups, a.Group) && slices.Contains(r.Resources, a.Resource) &&
			slices.Contains(r.Verbs, a.Verb) && (len(r.ResourceNames) == 0 || slices.Contains(r.ResourceNames, a.Name))
	})
}

// Revoke removes a verb from the rules for resource.
func (s *Server) Revoke(verb, resource string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, r := range s.rules {
		if slices.Contains(r.Resources, resource) {
			s.rules[i].Verbs = slices.DeleteFunc(slices.Clone(r.Verbs), func(v string) bool { return v == verb })
		}
	}
}
