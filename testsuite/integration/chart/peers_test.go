//go:build integration && linux

package chart_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/egressfleet/egressfleet/internal/config"
)

// apiDeployment returns the Deployment with the api role, and its configuration.
func apiDeployment(t *testing.T, objects []*unstructured.Unstructured) (appsv1.Deployment, config.Config) {
	t.Helper()
	deployments := objectsOfKind[appsv1.Deployment](t, objects, "Deployment")
	d := deployments[slices.IndexFunc(deployments, func(d appsv1.Deployment) bool {
		return d.Spec.Template.Labels["egressfleet/api"] == "true"
	})]
	return d, loadConfig(t, writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap")), d)
}

func TestPeers_NameEveryGatewayPod(t *testing.T) {
	t.Parallel()
	for _, set := range []string{"together=true", "together=false"} {
		objects := render(t, "everything", "--set", set)
		services := objectsOfKind[corev1.Service](t, objects, "Service")
		service := services[slices.IndexFunc(services, func(s corev1.Service) bool {
			return s.Name == "everything-egressfleet-peers"
		})]
		require.Equal(t, corev1.ClusterIPNone, service.Spec.ClusterIP)
		require.True(t, service.Spec.PublishNotReadyAddresses)
		gateway := gatewayObject[appsv1.Deployment](t, objects, "Deployment")
		require.Equal(t, gateway.Spec.Selector.MatchLabels, service.Spec.Selector)
		_, cfg := apiDeployment(t, objects)
		require.Equal(t, []string{service.Name + ".everything.svc:3128"}, cfg.Gateway.Peers)
		files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
		require.Equal(t, cfg.Gateway.Peers, loadConfig(t, files, gateway).Gateway.Peers)
	}

	_, cfg := apiDeployment(t, render(t, "everything", "--set", "config.gateway.peers={elsewhere:1}"))
	require.Equal(t, []string{"elsewhere:1"}, cfg.Gateway.Peers)
}

func TestPeers_SharedRateSuitsEveryRole(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything", "--set", "together=false,config.gateway.sharedRate=true")
	files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
	for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
		require.True(t, loadConfig(t, files, d).Gateway.SharedRate, d.Name)
	}
}

// Helm's functions often take false for a missing value, and a missing sharedRate means true.
func TestPeers_SharedRateCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything", "--set", "config.gateway.sharedRate=false")
	files := writeConfigMap(t, objectsOfKind[corev1.ConfigMap](t, objects, "ConfigMap"))
	text, err := os.ReadFile(filepath.Join(files, "worker.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(text), "sharedRate: false")
	require.False(t, loadConfig(t, files, gatewayObject[appsv1.Deployment](t, objects, "Deployment")).Gateway.SharedRate)
}

func TestPeers_APIMountsCertificateWithoutKey(t *testing.T) {
	t.Parallel()
	api, _ := apiDeployment(t, render(t, "everything"))
	volumes := api.Spec.Template.Spec.Volumes
	secret := volumes[slices.IndexFunc(volumes, func(v corev1.Volume) bool { return v.Name == "gateway-tls" })].Secret
	require.Equal(t, "egressfleet-gateway-tls", secret.SecretName)
	require.Equal(t, []corev1.KeyToPath{{Key: "tls.crt", Path: "tls.crt"}}, secret.Items)
}

func TestPeers_PoliciesLetOnlyAPIAndGatewaysReachGateways(t *testing.T) {
	t.Parallel()
	objects := render(t, "everything", "--set", "together=false,outside.enabled=true")
	gateway := gatewayObject[appsv1.Deployment](t, objects, "Deployment").Spec.Template.Labels
	has := func(peers []networkingv1.NetworkPolicyPeer, pod map[string]string) bool {
		return slices.ContainsFunc(peers, func(peer networkingv1.NetworkPolicyPeer) bool {
			return peer.PodSelector != nil && selects(t, peer.PodSelector, pod)
		})
	}
	var admitted, sent []string
	for _, d := range objectsOfKind[appsv1.Deployment](t, objects, "Deployment") {
		pod := d.Spec.Template.Labels
		for _, policy := range objectsOfKind[networkingv1.NetworkPolicy](t, objects, "NetworkPolicy") {
			for _, rule := range policy.Spec.Ingress {
				if selects(t, &policy.Spec.PodSelector, gateway) && has(rule.From, pod) {
					admitted = append(admitted, d.Name+" "+rule.Ports[0].Port.String())
				}
			}
			for _, rule := range policy.Spec.Egress {
				if selects(t, &policy.Spec.PodSelector, pod) && has(rule.To, gateway) {
					sent = append(sent, d.Name+" "+rule.Ports[0].Port.String())
				}
			}
		}
	}
	wantAdmitted := []string{"everything-egressfleet-api gateway", "everything-egressfleet-gateway gateway"}
	require.ElementsMatch(t, wantAdmitted, admitted)
	require.ElementsMatch(t, []string{"everything-egressfleet-api 3128", "everything-egressfleet-gateway 3128"}, sent)

	openEgress := render(t, "everything", "--set-json", "networkPolicy.egress=[]")
	for _, policy := range objectsOfKind[networkingv1.NetworkPolicy](t, openEgress, "NetworkPolicy") {
		require.NotContains(t, policy.Spec.PolicyTypes, networkingv1.PolicyTypeEgress, "it would cut off Temporal")
	}
}
