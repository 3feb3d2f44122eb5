package kubernetes_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

func TestPod_MountsOnlyAHashOfThePassword(t *testing.T) {
	t.Parallel()
	p := offlineProvider(t)
	pod := mustBuildPod(t, p, func(req *providers.CreateRequest) {
		req.Login = providers.Login{User: "user", Password: "s3nt1nel"}
	})
	require.NotContains(t, pod.String(), "s3nt1nel")
	hash, found := strings.CutPrefix(strings.TrimSpace(pod.Annotations["proxy-operator-htpasswd"]), "user:")
	require.True(t, found)
	require.NoError(t, bcrypt.CompareHashAndPassword([]byte(hash), []byte("s3nt1nel")))
	file := pod.Spec.Volumes[0].DownwardAPI.Items[1]
	require.Equal(t, "metadata.annotations['proxy-operator-htpasswd']", file.FieldRef.FieldPath)
	require.Contains(t, pod.Annotations["proxy-operator-squid.conf"],
		pod.Spec.Containers[0].VolumeMounts[0].MountPath+"/"+file.Path+"\n")

	require.NotContains(t, mustBuildPod(t, p).String(), "htpasswd", "a Pod without a login")
}

func TestPod_RejectsLoginThatSquidCannotStore(t *testing.T) {
	t.Parallel()
	for user, password := range map[string]string{
		"": "s3nt1nel", "#s3nt1nel": "p", " s3nt1nel": "p", "s3nt1nel\nb": "p", "s3nt1nel": "",
		"user": strings.Repeat("s3nt1nel", 9) + "x", strings.Repeat("s3nt1nel", 32): "p",
	} {
		req := request("u")
		req.Login = providers.Login{User: user, Password: password}
		_, err := kubernetes.BuildPod(offlineProvider(t), req)
		require.ErrorContains(t, err, "spec.authRef", user)
		require.ErrorContains(t, err, "use 1 to", user)
		require.NotContains(t, err.Error(), "s3nt1nel")
	}
}
