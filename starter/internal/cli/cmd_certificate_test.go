package cli

import (
	"crypto/tls"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
)

const plainPool = `kind: Pool
metadata: {name: default}
spec:
  replicas: 2
  template:
    spec:
      provider: gcp
      port: 3128
      cloudInit:
        secretRef: {name: proxy, key: cloud-init}
`

// enterPlainFolder enters a folder without TLS, in which files replace the defaults.
func enterPlainFolder(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for _, set := range []map[string]string{{
		"egressfleet.yaml":         "installation: test\nprovidersFile: providers.yaml\nsecretsDir: secrets\n",
		"pool.yaml":                plainPool,
		"secrets/proxy/cloud-init": samples.CloudInit("crawler:sentinel") + "timezone: UTC\n",
	}, files} {
		for path, text := range set {
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
}

// folderFiles returns the files below the working directory, which must be private.
func folderFiles(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, filepath.Walk(".", func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		require.Zero(t, info.Mode().Perm()&0o077, path)
		text, err := os.ReadFile(path)
		files[path] = string(text)
		return err
	}))
	return files
}

// createCertificate requires the command to change no file and print no secret.
func createCertificate(t *testing.T) (output string, code int, created map[string]string) {
	t.Helper()
	before := folderFiles(t)
	out, errOut, code := run(t.Context(), nil, "", "certificate", "create")
	created = folderFiles(t)
	for path, text := range before {
		require.Equal(t, text, created[path], path)
		delete(created, path)
	}
	require.NotRegexp(t, "sentinel|PRIVATE KEY", out+errOut)
	return out + errOut, code, created
}

var specLines = regexp.MustCompile(`(?m)^ +tls: .*\n +cloudInit:\n.*\n`)

func TestCertificateCreate_MovesToTLSAndReplacesCertificate(t *testing.T) {
	enterPlainFolder(t, nil)
	var certificates []string
	for _, step := range []struct{ number, verb string }{{"2", "add tls and"}, {"3", "change tls and"}} {
		out, code, created := createCertificate(t)
		require.Zero(t, code, out)
		require.Contains(t, out, step.verb)
		require.Len(t, created, 2)
		certificate := created["secrets/proxy/certificate-"+step.number]
		cloudInit := created["secrets/proxy/cloud-init-"+step.number]
		require.Contains(t, cloudInit, "timezone: UTC\n")
		require.Contains(t, cloudInit, "crawler:sentinel\n")
		pem := []byte(regexp.MustCompile(`(?m)^ +`).ReplaceAllString(cloudInit, ""))
		require.Contains(t, string(pem), certificate)
		_, err := tls.X509KeyPair([]byte(certificate), pem)
		require.NoError(t, err)
		require.NotContains(t, certificates, certificate)
		certificates = append(certificates, certificate)

		head, _, _ := strings.Cut(plainPool, "      cloudInit:")
		edited := []byte(head + specLines.FindString(out))
		var pool v1.Pool
		require.NoError(t, yaml.Unmarshal(edited, &pool))
		spec := pool.Spec.Template.Spec
		require.Equal(t, &v1.SecretRef{Name: "proxy", Key: "certificate-" + step.number}, spec.TLS)
		require.Equal(t, &v1.SecretRef{Name: "proxy", Key: "cloud-init-" + step.number}, spec.CloudInit.SecretRef)
		require.NoError(t, os.WriteFile("pool.yaml", edited, 0o600))
	}
}

func TestCertificateCreate_SkipsKeysInUse(t *testing.T) {
	enterPlainFolder(t, map[string]string{"secrets/proxy/certificate-2": "mine", "secrets/proxy/cloud-init-3": "mine"})
	t.Setenv("EGRESSFLEET_SECRET_PROXY_CERTIFICATE_4", "mine")
	out, code, created := createCertificate(t)
	require.Zero(t, code, out)
	require.Contains(t, created, "secrets/proxy/certificate-5")
	require.Contains(t, created, "secrets/proxy/cloud-init-5")
}

func vmManifest(name, cloudInit string) string {
	return "---\nmetadata: {name: " + name + "}\nspec: {provider: gcp, port: 3128, cloudInit: {" + cloudInit + "}}\n"
}

func TestCertificateCreate_WritesOneCertificatePerCloudInit(t *testing.T) {
	sample := samples.CloudInit("crawler:sentinel")
	enterPlainFolder(t, map[string]string{
		"pool.yaml": plainPool + vmManifest("shares", "secretRef: {name: proxy, key: cloud-init}") +
			vmManifest("beside", "secretRef: {name: proxy, key: other}") + vmManifest("none", "") +
			vmManifest("own", `secretRef: {name: "007", key: data, namespace: default}`),
		"secrets/proxy/other": sample, "secrets/@default/007/data": sample,
	})
	out, code, created := createCertificate(t)
	require.Zero(t, code, out)
	require.Len(t, created, 6)
	require.Contains(t, created, "secrets/@default/007/data-2")
	for _, want := range []string{
		"default/shares:\n  tls: {name: proxy, key: certificate-2}\n",
		"default/beside:\n  tls: {name: proxy, key: certificate-3}\n  cloudInit:\n    secretRef: {name: proxy, key: other-3}",
		"default/own:\n  tls: {name: \"007\", key: certificate-2, namespace: default}\n",
	} {
		require.Contains(t, out, want)
	}
	require.NotContains(t, out, "default/none")
}

func TestCertificateCreate_WritesNothingOnError(t *testing.T) {
	for want, files := range map[string]map[string]string{
		`(?s)secrets/proxy/other: it does not start with #cloud-config.*by hand.*https_port 3128`: {
			"pool.yaml":           plainPool + vmManifest("b", "secretRef: {name: proxy, key: other}"),
			"secrets/proxy/other": "#!/bin/sh\nsentinel",
		},
		`default/b: cloudInit is inline`: {"pool.yaml": plainPool + vmManifest("b", "inline: sentinel")},
		`default/b: cloudInit.secretRef: "proxy", key "absent": it is not in secretsDir`: {
			"pool.yaml": plainPool + vmManifest("b", "secretRef: {name: proxy, key: absent}"),
		},
		`only proxies on VMs`: {"pool.yaml": vmManifest("b", "")},
		`pool.yaml.*replicaz`: {"pool.yaml": strings.Replace(plainPool, "replicas", "replicaz", 1)},
		`has no secretsDir`:   {"egressfleet.yaml": "installation: test\nprovidersFile: providers.yaml\n"},
	} {
		enterPlainFolder(t, files)
		out, code, created := createCertificate(t)
		require.NotZero(t, code, want)
		require.Regexp(t, want, out)
		require.Empty(t, created, want)
	}
}
