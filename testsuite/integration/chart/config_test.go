//go:build integration && linux

package chart_test

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

// loadConfig loads the configuration that the Deployment's container would see.
func loadConfig(t *testing.T, dir string, d appsv1.Deployment) config.Config {
	t.Helper()
	c := d.Spec.Template.Spec.Containers[0]
	require.Equal(t, []string{"--config", "/etc/egressfleet/config/worker.yaml"}, c.Args)
	sources := config.Sources{
		File: filepath.Join(dir, "worker.yaml"), Flags: pflag.NewFlagSet("worker", pflag.ContinueOnError),
	}
	for _, variable := range c.Env {
		sources.Environ = append(sources.Environ, variable.Name+"="+variable.Value)
	}
	config.AddFlags(sources.Flags)
	cfg, err := sources.Load()
	require.NoError(t, err, d.Name)
	require.Empty(t, cfg.Warnings)
	return cfg
}

// writeConfigMap writes the worker's ConfigMap to a directory, as a volume mount would.
func writeConfigMap(t *testing.T, maps []corev1.ConfigMap) (dir string) {
	t.Helper()
	maps = slices.DeleteFunc(maps, func(m corev1.ConfigMap) bool { return m.Labels["grafana_dashboard"] != "" })
	require.Len(t, maps, 1)
	dir = t.TempDir()
	for name, text := range maps[0].Data {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// requiredPaths returns the paths that a process with configuration c opens.
func requiredPaths(c config.Config) (paths []string) {
	paths = []string{c.Codec.Keys}
	if c.HasRole(config.RoleAPI) {
		paths = append(paths, c.API.TokensFile, c.API.TLS.Certificate, c.API.TLS.Key, c.Codec.TokensFile,
			c.Gateway.TLS.Certificate)
	}
	if c.HasRole(config.RoleGateway) {
		paths = append(paths, c.API.TokensFile, c.Gateway.TLS.Certificate, c.Gateway.TLS.Key, c.Gateway.UpstreamsFile,
			c.Gateway.Intercept.CA.Certificate, c.Gateway.Intercept.CA.Key, c.Gateway.Intercept.SiteCA)
	}
	if c.HasRole(config.RoleWorker) {
		paths = append(paths, c.ProvidersFile)
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

func TestChart_RendersValidWorkerConfig(t *testing.T) {
	t.Parallel()
	for name := range valueFiles(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			objects := render(t, name)
			dir := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
			roles := map[config.Role]bool{}
			for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
				cfg := loadConfig(t, dir, d)
				for _, role := range cfg.Roles {
					roles[role] = true
				}
				mounts := d.Spec.Template.Spec.Containers[0].VolumeMounts
				for _, path := range requiredPaths(cfg) {
					require.True(t, slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool {
						return path == m.MountPath || strings.HasPrefix(path, m.MountPath+"/")
					}), "%s: nothing is mounted at %s", d.Name, path)
				}
			}
			require.True(t, roles[config.RoleWorker] && roles[config.RoleAPI], roles)
			entries, err := registry.LoadFile(filepath.Join(dir, "providers.yaml"))
			require.NoError(t, err)
			for _, entry := range entries {
				require.True(t, slices.ContainsFunc(all.Factories(), func(f registry.Factory) bool {
					return f.Type() == entry.Type
				}), entry.Type)
			}
		})
	}
}

func TestChart_MountsCredentialsOnlyInWorker(t *testing.T) {
	t.Parallel()
	mounts := func(extraArgs ...string) map[string]string {
		found := map[string]string{}
		for _, d := range objectsOfKind[appsv1.Deployment](t, render(t, "providers", extraArgs...), "Deployment") {
			var text strings.Builder
			for _, m := range d.Spec.Template.Spec.Containers[0].VolumeMounts {
				text.WriteString(m.MountPath + " ")
			}
			if *d.Spec.Template.Spec.AutomountServiceAccountToken {
				text.WriteString("token")
			}
			found[d.Spec.Template.Labels["app.kubernetes.io/component"]] = text.String()
		}
		return found
	}
	const shared, tokens = "/tmp /etc/egressfleet/config ", "/etc/egressfleet/api-tokens "
	const workerOnly = "/etc/egressfleet/providers/gcp /etc/egressfleet/secrets/squid-users " +
		"/etc/egressfleet/secrets/tls-of-proxies token"
	require.Equal(t, map[string]string{"worker": shared + tokens + workerOnly}, mounts())
	require.Equal(t, map[string]string{"worker": shared + workerOnly, "api": shared + tokens, "outside": shared},
		mounts("--set", "together=false,outside.enabled=true"))
	const logins = "/etc/egressfleet/secrets/squid-users /etc/egressfleet/secrets/tls-of-proxies "
	const withState = "/tmp /var/lib/egressfleet-gateway /etc/egressfleet/config "
	require.Equal(t, map[string]string{"worker": shared + tokens + workerOnly, "gateway": withState + tokens + logins},
		mounts("--set", "gateway.enabled=true"))
}

// One backend's missing Secret must not stop the worker from serving the others. Keys and tokens
// protect data, so they are always required.
func TestChart_OnlyProviderAndCloudInitSecretsAreOptional(t *testing.T) {
	t.Parallel()
	optional, required := []string{}, []string{}
	objects := render(t, "providers", "--set", "codec.keysSecret=keys")
	for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
		for _, v := range d.Spec.Template.Spec.Volumes {
			switch {
			case v.Secret == nil:
			case v.Secret.Optional != nil && *v.Secret.Optional:
				optional = append(optional, v.Name)
			default:
				required = append(required, v.Name)
			}
		}
	}
	require.ElementsMatch(t, []string{"provider-gcp", "cloud-init-0", "cloud-init-1"}, optional)
	require.ElementsMatch(t, []string{"api-tokens", "codec-keys"}, required)
}

func TestChart_SetsLimitsAndProbes(t *testing.T) {
	t.Parallel()
	for _, d := range objectsOfKind[appsv1.Deployment](t, render(t, "apart"), "Deployment") {
		pod, component := d.Spec.Template.Spec, d.Spec.Template.Labels["app.kubernetes.io/component"]
		c := pod.Containers[0]
		require.True(t, *c.SecurityContext.ReadOnlyRootFilesystem)
		require.Equal(t, "128Mi", c.Resources.Limits.Memory().String())
		require.Equal(t, "/tmp", c.VolumeMounts[0].MountPath)
		require.Equal(t, "64Mi", pod.Volumes[0].EmptyDir.SizeLimit.String())
		port, scheme := "metrics", corev1.URISchemeHTTP
		if component == "api" {
			port, scheme = "api", corev1.URISchemeHTTPS
		}
		probes := map[string]*corev1.Probe{"/healthz": c.LivenessProbe, "/readyz": cmp.Or(c.StartupProbe, c.ReadinessProbe)}
		for path, probe := range probes {
			require.Equal(t, path, probe.HTTPGet.Path)
			require.Equal(t, port, probe.HTTPGet.Port.StrVal, component)
			require.Equal(t, scheme, probe.HTTPGet.Scheme, component)
		}
	}
}

func TestChart_RBACMatchesManifests(t *testing.T) {
	t.Parallel()
	objects := render(t, "providers")
	shipped := kubeapi.Rules(t, repoPath(t, "deploy/kubernetes/rbac.yaml"), "production")
	namespaces := map[string][]string{}
	for _, role := range objectsOfKind[rbacv1.Role](t, objects, "Role") {
		namespaces[role.Name] = append(namespaces[role.Name], role.Namespace)
		want := shipped
		if role.Name == "providers-egressfleet-no-policy" {
			want = slices.DeleteFunc(slices.Clone(shipped), func(rule rbacv1.PolicyRule) bool {
				return slices.Contains(rule.Resources, "networkpolicies")
			})
		}
		require.Equal(t, want, role.Rules, role.Name)
	}
	require.Equal(t, map[string][]string{
		"providers-egressfleet-kubernetes": {"egress", "egress-large", "egress-old"},
		"providers-egressfleet-no-policy":  {"egress"},
	}, sorted(namespaces))
	nodes := objectsOfKind[rbacv1.ClusterRole](t, objects, "ClusterRole")
	require.Len(t, nodes, 1)
	require.Equal(t, kubeapi.Rules(t, repoPath(t, "deploy/kubernetes/rbac-nodes.yaml"), "production"), nodes[0].Rules)
	for _, binding := range objectsOfKind[rbacv1.RoleBinding](t, objects, "RoleBinding") {
		require.Equal(t, []rbacv1.Subject{{
			Kind: "ServiceAccount", Name: "providers-egressfleet", Namespace: "providers",
		}}, binding.Subjects)
	}
}

func TestChart_IncludesAlertsAndDashboard(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything")
	var shipped map[string]any
	text, err := os.ReadFile(repoPath(t, "deploy/helm/egressfleet/rules.yaml"))
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &shipped))
	i := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == "PrometheusRule" })
	groups, _, err := unstructured.NestedSlice(objects[i].Object, "spec", "groups")
	require.NoError(t, err)
	require.Len(t, groups, 2, "the custom group must be included")
	require.Equal(t, shipped["groups"].([]any)[0], groups[1])
	text, err = os.ReadFile(repoPath(t, "deploy/helm/egressfleet/dashboard.json"))
	require.NoError(t, err)
	for _, m := range objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap") {
		if m.Labels["grafana_dashboard"] != "" {
			require.Equal(t, map[string]string{"egressfleet.json": string(text)}, m.Data)
			return
		}
	}
	require.Fail(t, "no dashboard")
}

func sorted(lists map[string][]string) map[string][]string {
	for _, list := range lists {
		slices.Sort(list)
	}
	return lists
}

func TestChart_MountsNamespaceSecrets(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything")
	d := objectsOfKind[appsv1.Deployment](t, objects, "Deployment")[0]
	c := loadConfig(t, writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap")), d)
	require.Contains(t, d.Spec.Template.Spec.Containers[0].VolumeMounts,
		corev1.VolumeMount{Name: "namespace-secret-0", MountPath: c.SecretsDir + "/@shop/probe", ReadOnly: true})
}
