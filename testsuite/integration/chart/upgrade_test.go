//go:build integration && linux

package chart_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

// The names used in docs/operations/helm.md.
const releaseNamespace, workerDeployment = "egressfleet", "fleet-egressfleet-worker"

// operator runs the commands in docs/operations/helm.md against a cluster.
type operator struct {
	*cluster
	t   *testing.T
	dir string // holds values.yaml and a link to deploy/
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	o := &operator{cluster: newCluster(t, kubelab.Options{Kwok: true}), t: t, dir: t.TempDir()}
	require.NoError(t, o.AddNode(t.Context(), "node", "zone"))
	for _, namespace := range []string{releaseNamespace, "egress", "egress-old"} {
		require.NoError(t, o.Namespace(t.Context(), namespace, restricted))
	}
	require.NoError(t, os.Symlink(repoPath(t, "deploy"), filepath.Join(o.dir, "deploy")))
	return o
}

// runDocumented runs the page's only code block that contains substr.
func (o *operator) runDocumented(substr string) {
	o.t.Helper()
	o.run(documented(o.t, substr))
}

// documented returns the only code block of docs/operations/helm.md that contains substr.
func documented(t *testing.T, substr string) string {
	t.Helper()
	page, err := os.ReadFile(repoPath(t, "docs/operations/helm.md"))
	require.NoError(t, err)
	var found []string
	for _, block := range manual.Blocks(string(page)) {
		if strings.Contains(block.Code, substr) {
			found = append(found, block.Code)
		}
	}
	require.Len(t, found, 1, "blocks of docs/operations/helm.md with %q", substr)
	return found[0]
}

// run runs a bash command with the pinned helm first on PATH.
func (o *operator) run(line string) (out string) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), "bash", "-euo", "pipefail", "-c", line)
	cmd.Dir = o.dir
	cmd.Env = []string{
		"PATH=" + repoPath(o.t, "bin") + ":" + os.Getenv("PATH"), "HOME=" + o.dir, "KUBECONFIG=" + o.AdminFile(),
	}
	output, err := cmd.CombinedOutput()
	require.NoError(o.t, err, "%s\n%s", line, output)
	return string(output)
}

// upgrade writes values.yaml and runs the documented upgrade.
func (o *operator) upgrade(values string) {
	o.t.Helper()
	o.writeValues(values)
	o.runDocumented("helm upgrade")
}

func (o *operator) writeValues(values string) {
	o.t.Helper()
	require.NoError(o.t, os.WriteFile(filepath.Join(o.dir, "values.yaml"), []byte(values), 0o600))
}

// releaseObject is a snapshot of an object on the API server.
type releaseObject struct {
	uid     string
	content map[string]any
}

// kinds returns the kinds that the chart renders in this test.
func kinds() []schema.GroupKind {
	return []schema.GroupKind{
		{Kind: "ConfigMap"},
		{Kind: "Service"},
		{Kind: "ServiceAccount"},
		{Group: "apps", Kind: "Deployment"},
		{Group: "policy", Kind: "PodDisruptionBudget"},
		{Group: "networking.k8s.io", Kind: "NetworkPolicy"},
		{Group: "rbac.authorization.k8s.io", Kind: "Role"},
		{Group: "rbac.authorization.k8s.io", Kind: "RoleBinding"},
		{Group: "rbac.authorization.k8s.io", Kind: "ClusterRole"},
		{Group: "rbac.authorization.k8s.io", Kind: "ClusterRoleBinding"},
	}
}

// objects returns the release's live objects, keyed by nameOf, and checks them against its
// manifest.
func (o *operator) objects() map[string]releaseObject {
	o.t.Helper()
	found := map[string]releaseObject{}
	for _, kind := range kinds() {
		mapping, err := o.mapper.RESTMapping(kind)
		require.NoError(o.t, err)
		list, err := o.client.Resource(mapping.Resource).List(o.t.Context(),
			metav1.ListOptions{LabelSelector: "app.kubernetes.io/instance=fleet,helm.sh/chart"})
		require.NoError(o.t, err)
		for _, object := range list.Items {
			found[nameOf(&object, "")] = releaseObject{string(object.GetUID()), contentOf(object)}
		}
	}
	var want []string
	for _, object := range documents(o.t, o.run("helm get manifest fleet -n "+releaseNamespace)) {
		namespace := releaseNamespace
		if strings.HasPrefix(object.GetKind(), "Cluster") {
			namespace = ""
		}
		want = append(want, nameOf(object, namespace))
	}
	var got []string
	for name := range found {
		got = append(got, name)
	}
	require.ElementsMatch(o.t, want, got, "live objects must match the manifest")
	return found
}

func nameOf(object *unstructured.Unstructured, namespace string) string {
	if object.GetNamespace() != "" {
		namespace = object.GetNamespace()
	}
	return object.GetKind() + " " + namespace + "/" + object.GetName()
}

// contentOf strips metadata and status.
func contentOf(object unstructured.Unstructured) map[string]any {
	content := object.DeepCopy().Object
	delete(content, "metadata")
	delete(content, "status")
	return content
}

// activeReplicaSet requires a completed rollout and returns the only ReplicaSet with Pods.
func (o *operator) activeReplicaSet() (replicaSet string, d *appsv1.Deployment) {
	o.t.Helper()
	apps := o.Admin.AppsV1()
	d, err := apps.Deployments(releaseNamespace).Get(o.t.Context(), workerDeployment, metav1.GetOptions{})
	require.NoError(o.t, err)
	require.Equal(o.t, d.Generation, d.Status.ObservedGeneration)
	require.Equal(o.t, *d.Spec.Replicas, d.Status.AvailableReplicas)
	sets, err := apps.ReplicaSets(releaseNamespace).List(o.t.Context(), metav1.ListOptions{
		LabelSelector: metav1.FormatLabelSelector(d.Spec.Selector),
	})
	require.NoError(o.t, err)
	var found []string
	for _, set := range sets.Items {
		if *set.Spec.Replicas > 0 {
			found = append(found, set.Name)
		}
	}
	require.Len(o.t, found, 1)
	return found[0], d
}

type access struct{ verb, resource, namespace string }

// waitForAccess checks the permissions of the worker's service account. It polls because the
// authoriser sees Role changes after a delay.
func (o *operator) waitForAccess(permissions map[access]bool) {
	o.t.Helper()
	for a, want := range permissions {
		require.Eventually(o.t, func() bool {
			review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
				User: "system:serviceaccount:" + releaseNamespace + ":fleet-egressfleet",
				ResourceAttributes: &authorizationv1.ResourceAttributes{
					Verb: a.verb, Resource: a.resource, Namespace: a.namespace,
				},
			}}
			reviews := o.Admin.AuthorizationV1().SubjectAccessReviews()
			result, err := reviews.Create(o.t.Context(), review, metav1.CreateOptions{})
			return err == nil && result.Status.Allowed == want
		}, waitTimeout, pollInterval, "%v: %t", a, want)
	}
}

// requireSameUIDs fails if an object was recreated instead of updated.
func requireSameUIDs(t *testing.T, before, after map[string]releaseObject) {
	t.Helper()
	for name, old := range before {
		if current, ok := after[name]; ok {
			require.Equal(t, old.uid, current.uid, name)
		}
	}
}

// minimal holds the values of the documented install command.
const minimal = `installation: production
temporal: {address: "temporal-frontend.temporal:7233"}
api: {tokensFile: {secret: egressfleet-api-tokens}}
`

const (
	inCluster = `providers:
- name: kubernetes
  type: kubernetes
  rbac: {create: true}
  kubernetes: {namespace: egress, clusterRanges: [10.244.0.0/16]}
`
	withFormerNamespace = `providers:
- name: kubernetes
  type: kubernetes
  rbac: {create: true, nodes: true}
  kubernetes: {namespace: egress, formerNamespaces: [egress-old], clusterRanges: [10.244.0.0/16]}
`
	gcpProvider = `- name: gcp
  type: gcp
  secret: gcp-key
  gcp: {project: example-proj, zones: [us-central1-a], credentialsFile: /etc/egressfleet/providers/gcp/key.json}
`
	newImage   = "image: {tag: 1.2.3}\nconfig: {log: {level: debug}}\n"
	splitRoles = "together: false\noutside: {enabled: true}\nnetworkPolicy: {enabled: true}\nworker: {replicas: 3}\n"
)

func TestChart_UpgradesAndRollsBackAsDocumented(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.writeValues(documented(t, "installation:"))
	o.runDocumented("helm install")
	o.upgrade(minimal)
	initial := o.objects()
	o.waitForAccess(map[access]bool{{"create", "pods", "egress"}: false})
	o.testProviderChanges(initial)
	o.testRolloutAndRollback()
	o.run("helm rollback fleet 2 --wait -n " + releaseNamespace)
	require.Equal(t, contents(initial), contents(o.objects()))
	o.waitForAccess(map[access]bool{{"create", "pods", "egress"}: false, {"get", "nodes", ""}: false})
}

// testProviderChanges adds the first provider and then edits it.
func (o *operator) testProviderChanges(initial map[string]releaseObject) {
	o.t.Helper()
	initialSet, _ := o.activeReplicaSet()
	o.upgrade(minimal + inCluster)
	withProvider := o.objects()
	requireSameUIDs(o.t, initial, withProvider)
	withSet, d := o.activeReplicaSet()
	require.NotEqual(o.t, initialSet, withSet, "mounting the service account token must roll the Pods")
	require.True(o.t, *d.Spec.Template.Spec.AutomountServiceAccountToken)
	o.waitForAccess(map[access]bool{
		{"create", "pods", "egress"}: true, {"create", "pods", "egress-old"}: false, {"get", "nodes", ""}: false,
	})

	o.upgrade(minimal + withFormerNamespace)
	changed := o.objects()
	requireSameUIDs(o.t, withProvider, changed)
	set, now := o.activeReplicaSet()
	require.Equal(o.t, withSet, set, "editing a provider must not roll the Pods")
	require.Equal(o.t, d.Generation, now.Generation)
	const configuration = "ConfigMap egressfleet/fleet-egressfleet"
	require.NotEqual(o.t, withProvider[configuration].content, changed[configuration].content)
	o.waitForAccess(map[access]bool{{"list", "pods", "egress-old"}: true, {"get", "nodes", ""}: true})
}

// testRolloutAndRollback changes the image, a setting and a Secret, then splits the roles and
// rolls that back.
func (o *operator) testRolloutAndRollback() {
	o.t.Helper()
	before := o.objects()
	oldSet, old := o.activeReplicaSet()
	o.upgrade(minimal + newImage + withFormerNamespace + gcpProvider)
	after := o.objects()
	requireSameUIDs(o.t, before, after)
	newSet, d := o.activeReplicaSet()
	require.NotEqual(o.t, oldSet, newSet)
	require.Equal(o.t, "ghcr.io/egressfleet/worker:1.2.3", d.Spec.Template.Spec.Containers[0].Image)
	require.NotEqual(o.t, checksum(old), checksum(d))
	require.Contains(o.t, mounted(d), "/etc/egressfleet/providers/gcp")

	o.upgrade(minimal + newImage + withFormerNamespace + gcpProvider + splitRoles)
	split := o.objects()
	requireSameUIDs(o.t, after, split)
	require.Contains(o.t, split, "Deployment egressfleet/fleet-egressfleet-api")
	require.Contains(o.t, split, "NetworkPolicy egressfleet/fleet-egressfleet")
	o.waitForServicePods("api")

	o.runDocumented("helm rollback")
	rolledBack := o.objects()
	requireSameUIDs(o.t, split, rolledBack)
	require.Equal(o.t, contents(after), contents(rolledBack))
	set, _ := o.activeReplicaSet()
	require.Equal(o.t, newSet, set, "the rollback must reuse the ReplicaSet")
	o.waitForServicePods("worker")
	o.waitForAccess(map[access]bool{{"create", "pods", "egress-old"}: true, {"get", "secrets", "egress"}: false})
}

func contents(objects map[string]releaseObject) map[string]map[string]any {
	found := map[string]map[string]any{}
	for name, item := range objects {
		found[name] = item.content
	}
	return found
}

func checksum(d *appsv1.Deployment) string { return d.Spec.Template.Annotations["checksum/config"] }

func mounted(d *appsv1.Deployment) (paths []string) {
	for _, m := range d.Spec.Template.Spec.Containers[0].VolumeMounts {
		paths = append(paths, m.MountPath)
	}
	return paths
}

// waitForServicePods waits until the API Service selects only the component's Pods.
func (o *operator) waitForServicePods(component string) {
	o.t.Helper()
	service, err := o.Admin.CoreV1().Services(releaseNamespace).Get(o.t.Context(), "fleet-egressfleet-api",
		metav1.GetOptions{})
	require.NoError(o.t, err)
	selector := metav1.FormatLabelSelector(&metav1.LabelSelector{MatchLabels: service.Spec.Selector})
	require.Eventually(o.t, func() bool {
		pods, err := o.Admin.CoreV1().Pods(releaseNamespace).List(o.t.Context(), metav1.ListOptions{LabelSelector: selector})
		found := map[string]bool{}
		if err == nil {
			for _, pod := range pods.Items {
				found[pod.Labels["app.kubernetes.io/component"]] = true
			}
		}
		return len(found) == 1 && found[component]
	}, waitTimeout, pollInterval, "the Pods of %s", component)
}
