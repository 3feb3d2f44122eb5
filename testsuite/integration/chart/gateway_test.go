//go:build integration && linux

package chart_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/egressfleet/egressfleet/internal/config"
)

func gatewayObject[T any](t *testing.T, objects []*unstructured.Unstructured, kind string) T {
	t.Helper()
	found := objectsOfKind[T](t, slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool {
		return !strings.HasSuffix(o.GetName(), "-gateway")
	}), kind)
	require.Len(t, found, 1, kind)
	return found[0]
}

func TestGateway_IsOffByDefault(t *testing.T) {
	t.Parallel()
	// An upgrade with --reuse-values can leave the gateway values out altogether.
	for _, set := range []string{"networkPolicy.enabled=true", "gateway=null"} {
		out, err := helm(t, "template", "together", "-f", valueFiles(t)["together"], "--set", set)
		require.NoError(t, err)
		require.NotContains(t, out, "gateway")
	}
}

func TestGateway_SpreadsOverNodes(t *testing.T) {
	t.Parallel()
	const strictZones = `[{"topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}]`
	for value, want := range map[string]corev1.TopologySpreadConstraint{
		"[]":        {TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway},
		"null":      {TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway},
		strictZones: {TopologyKey: "zone", WhenUnsatisfiable: corev1.DoNotSchedule},
	} {
		objects := render(t, "everything", "--set-json", "gateway.topologySpreadConstraints="+value)
		d := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
		want.MaxSkew = 1
		want.LabelSelector = d.Spec.Selector
		want.MatchLabelKeys = []string{appsv1.DefaultDeploymentUniqueLabelKey}
		require.Equal(t, []corev1.TopologySpreadConstraint{want}, d.Spec.Template.Spec.TopologySpreadConstraints, value)
	}
}

func TestGateway_PodMatchesSettings(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything")
	d := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
	cfg := loadConfig(t, writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap")), d)
	pod, c := d.Spec.Template.Spec, d.Spec.Template.Spec.Containers[0]
	require.Equal(t, []config.Role{config.RoleGateway}, cfg.Roles)
	require.Equal(t, "0.0.0.0", cfg.Gateway.Host)
	require.Contains(t, c.Ports, corev1.ContainerPort{Name: "gateway", ContainerPort: int32(cfg.Gateway.Port)})
	require.Equal(t, "metrics", c.ReadinessProbe.HTTPGet.Port.StrVal)
	require.NotEmpty(t, cfg.Gateway.UpstreamsFile)
	require.NotEmpty(t, cfg.Gateway.TLS.Key)
	require.Len(t, cfg.Gateway.Sources, 1)
	require.Contains(t, c.VolumeMounts,
		corev1.VolumeMount{Name: "namespace-secret-0", MountPath: cfg.SecretsDir + "/@shop/probe", ReadOnly: true})

	require.Zero(t, cfg.Gateway.MaxConnections, "must be derived from the memory limit")
	require.Positive(t, c.Resources.Limits.Memory().Value())

	require.Equal(t, 2*time.Minute, cfg.Gateway.ShutdownGrace)
	afterPreStop := *pod.TerminationGracePeriodSeconds - c.Lifecycle.PreStop.Sleep.Seconds
	require.Greater(t, time.Duration(afterPreStop)*time.Second, cfg.Gateway.ShutdownGrace)

	account := gatewayObject[corev1.ServiceAccount](t, objects, "ServiceAccount")
	require.Equal(t, account.Name, pod.ServiceAccountName)
	require.Empty(t, account.Annotations, "the worker's annotations may grant a cloud identity")
}

func TestGateway_AloneKeepsStateInEmptyDir(t *testing.T) {
	t.Parallel()
	for _, set := range []string{"together=true", "together=false,outside.enabled=true", "config.gateway.stateDir=null"} {
		objects := render(t, "together", "--set", "gateway.enabled=true,"+set)
		files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
		var keepers []string
		for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
			dir := loadConfig(t, files, d).Gateway.StateDir
			if dir == "" {
				continue
			}
			keepers = append(keepers, d.Name)
			pod := d.Spec.Template.Spec
			require.Contains(t, pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "gateway-state", MountPath: dir})
			onDisk := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: new(resource.MustParse("1Gi"))}}
			require.Contains(t, pod.Volumes, corev1.Volume{Name: "gateway-state", VolumeSource: onDisk})
		}
		require.Equal(t, []string{"together-egressfleet-gateway"}, keepers, set)
	}
}

func TestGateway_KeepsStateDirOfUser(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`config={"gateway": {"stateDir": "/tmp/own"}}`:                         "/tmp/own",
		`config={"gateway.stateDir": "/tmp/own"}`:                              "/tmp/own",
		`env=[{"name": "EGRESSFLEET_GATEWAY_STATE_DIR", "value": "/tmp/own"}]`: "/tmp/own",
		`config={"gateway": {"stateDir": ""}}`:                                 "",
	} {
		objects := render(t, "together", "--set", "gateway.enabled=true", "--set-json", value)
		d := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
		files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
		require.Equal(t, want, loadConfig(t, files, d).Gateway.StateDir, value)
		require.NotContains(t, mounted(&d), "/var/lib/egressfleet-gateway", value)
	}
}

func TestGateway_ObjectsSelectItsPods(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything")
	d := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
	service := gatewayObject[corev1.Service](t, objects, "Service").Spec
	policy := gatewayObject[networkingv1.NetworkPolicy](t, objects, "NetworkPolicy").Spec
	budget := gatewayObject[policyv1.PodDisruptionBudget](t, objects, "PodDisruptionBudget").Spec
	for _, selector := range []map[string]string{
		service.Selector, policy.PodSelector.MatchLabels, budget.Selector.MatchLabels,
	} {
		require.Equal(t, d.Spec.Selector.MatchLabels, selector)
	}
	require.Equal(t, corev1.ServiceExternalTrafficPolicyLocal, service.ExternalTrafficPolicy)
	require.Equal(t, service.Ports[0].TargetPort, *policy.Ingress[0].Ports[0].Port)
	require.Equal(t, "203.0.113.0/24", policy.Ingress[0].From[0].IPBlock.CIDR)
	var served []string
	for _, s := range objectsOfKind[corev1.Service](t, objects, "Service") {
		if labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(d.Spec.Template.Labels)) {
			served = append(served, s.Spec.Ports[0].TargetPort.StrVal)
		}
	}
	require.ElementsMatch(t, []string{"gateway", "gateway", "metrics"}, served)
}

func TestGateway_ServiceKeepsClientOnOnePod(t *testing.T) {
	t.Parallel()
	objects := render(t, "together", "--set", "gateway.enabled=true")
	service := gatewayObject[corev1.Service](t, objects, "Service").Spec
	require.Equal(t, corev1.ServiceAffinityClientIP, service.SessionAffinity)
	files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
	cfg := loadConfig(t, files, gatewayObject[appsv1.Deployment](t, objects, "Deployment"))
	affinity := time.Duration(*service.SessionAffinityConfig.ClientIP.TimeoutSeconds) * time.Second
	require.Greater(t, affinity, cfg.Gateway.SessionTimeout)

	for _, value := range []string{"sessionAffinity=None", "type=LoadBalancer"} {
		objects = render(t, "together", "--set", "gateway.enabled=true,gateway.service."+value)
		service = gatewayObject[corev1.Service](t, objects, "Service").Spec
		require.Equal(t, corev1.ServiceAffinityNone, service.SessionAffinity, value)
		require.Nil(t, service.SessionAffinityConfig, "the API server rejects it with None")
	}
}

func TestGateway_TakesListURLFromSecret(t *testing.T) {
	t.Parallel()
	objects := render(t, "together", "--set", "gateway.enabled=true,gateway.upstreamsURL.secret=vendor")
	secret := corev1.LocalObjectReference{Name: "vendor"}
	want := corev1.EnvVar{Name: "EGRESSFLEET_GATEWAY_UPSTREAMS_URL", ValueFrom: &corev1.EnvVarSource{
		SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: secret, Key: "url"},
	}}
	for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
		if env := d.Spec.Template.Spec.Containers[0].Env; strings.HasSuffix(d.Name, "-gateway") {
			require.Contains(t, env, want)
		} else {
			require.NotContains(t, env, want)
		}
	}
	for set, message := range map[string]string{
		"config.gateway.upstreamsURL=https://vendor.test": "ConfigMap",
		"gateway.upstreamsURL.secret=vendor":              "set only one",
	} {
		_, err := helm(t, "template", "everything", "-f", valueFiles(t)["everything"], "--set", set)
		require.ErrorContains(t, err, message)
	}
}

func TestGateway_AloneMountsCAAndIdentity(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything")
	var holders []string
	for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
		for _, v := range d.Spec.Template.Spec.Volumes {
			if v.Secret != nil && slices.Contains([]string{"egressfleet-ca", "egressfleet-identity"}, v.Secret.SecretName) {
				holders = append(holders, d.Name)
			}
		}
	}
	d := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
	require.Equal(t, []string{d.Name, d.Name}, holders)
	const dir = "/etc/egressfleet/gateway-intercept/"
	want := config.Intercept{CA: config.TLS{Certificate: dir + "tls.crt", Key: dir + "tls.key"}, SiteCA: dir + "sites.crt"}
	cfg := loadConfig(t, writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap")), d)
	require.Equal(t, want, cfg.Gateway.Intercept)

	// An upgrade with --reuse-values has no gateway.intercept.
	out, err := helm(t, "template", "everything", "-f", valueFiles(t)["everything"], "--set", "gateway.intercept=null")
	require.NoError(t, err)
	require.NotContains(t, out, "intercept")
	_, err = helm(t, "template", "everything", "-f", valueFiles(t)["everything"], "--set", "gateway.intercept.secret=")
	require.ErrorContains(t, err, "siteCAKey needs gateway.intercept.secret")
}

func TestGateway_OmitsFieldsThatClusterWouldReject(t *testing.T) {
	t.Parallel()
	for _, arg := range []string{"--kube-version=v1.29.9", "--set=gateway.preStopSeconds=0"} {
		objects := render(t, "together", "--set", "gateway.enabled=true", arg)
		require.Nil(t, gatewayObject[appsv1.Deployment](t, objects, "Deployment").Spec.Template.Spec.Containers[0].Lifecycle)
		require.Empty(t, gatewayObject[corev1.Service](t, objects, "Service").Spec.ExternalTrafficPolicy)
	}
}

func TestGateway_RollsOnlyForSettingsThatItDoesNotReload(t *testing.T) {
	t.Parallel()
	checksumWith := func(args ...string) string {
		return checksum(new(gatewayObject[appsv1.Deployment](t, render(t, "everything", args...), "Deployment")))
	}
	var reference strings.Builder
	require.NoError(t, config.WriteReference(&reference))
	// The chart's own values for the CA and the grace also change the Pod.
	partOfPod := regexp.MustCompile(`intercept|shutdownGrace`)
	var edits []string
	for _, match := range regexp.MustCompile("(?m)^\\| `(gateway\\.\\S+)`").FindAllStringSubmatch(reference.String(), -1) {
		if key := match[1]; config.IsLive(key) && !partOfPod.MatchString(key) {
			edits = append(edits, "--set", "config."+key+"=7")
		}
	}
	require.Contains(t, edits, "config.gateway.sites=7")
	require.Equal(t, checksumWith(), checksumWith(edits...))
	require.NotEqual(t, checksumWith(), checksumWith("--set", "config.gateway.alwaysChallenge=true"))
}
