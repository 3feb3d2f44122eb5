package server_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// sentinel is a secret that must appear in no response or log, plain or encoded.
const (
	sentinel       = "s3nt1n3l-cloud-init"
	sentinelBase64 = "czNudDFuM2wtY2xvdWQtaW5pdA=="
)

var bodiesWithSecrets = map[string]string{
	"good":           `{"spec": {"provider": "gcp", "port": 1, "cloudInit": {"inline": "%s"}}}`,
	"good in base64": `{"spec": {"provider": "gcp", "port": 1, "cloudInit": {"inlineBase64": "%[2]s"}}}`,
	"bad port":       `{"spec": {"provider": "gcp", "port": 0, "cloudInit": {"inline": "%s"}}}`,
	"two kinds": `{"spec": {"provider": "gcp", "port": 1,
		"cloudInit": {"inline": "%s", "inlineBase64": "%[2]s"}}}`,
	"bad base64":                  `{"spec": {"provider": "gcp", "port": 1, "cloudInit": {"inlineBase64": "%s!"}}}`,
	"twice":                       `{"spec": {"cloudInit": {"inline": "a", "inline": "%s"}}}`,
	"twice, secret first":         `{"spec": {"cloudInit": {"inline": "%s", "inline": "a"}}}`,
	"in an array":                 `{"spec": {"cloudInit": {"inline": ["%s"]}}}`,
	"in an object":                `{"spec": {"cloudInit": {"inline": {"%s": 1}}}}`,
	"as the cloud-init":           `{"spec": {"cloudInit": "%s"}}`,
	"as a list of cloud-inits":    `{"spec": {"cloudInit": ["%s"]}}`,
	"under a mistyped name":       `{"spec": {"cloudInit": {"inlin": "%s"}}}`,
	"as a name":                   `{"spec": {"cloudInit": {"#cloud-config %s": 1}}}`,
	"as a name by itself":         `{"spec": {"placement": {"%s": 1}}}`,
	"as a name, twice":            `{"spec": {"cloudInit": {"inline": {"%s": 1, "%s": 2}}}}`,
	"as a name in the status":     `{"status": {"%s": {"a": 1, "a": 2}}}`,
	"as the port":                 `{"spec": {"port": "%s"}}`,
	"as the reference":            `{"spec": {"cloudInit": {"secretRef": "%s"}}}`,
	"in the reference":            `{"spec": {"cloudInit": {"secretRef": {"content": "%s"}}}}`,
	"beside the cloud-init":       `{"spec": {"inline": "%s"}}`,
	"under a name of the spec":    `{"spec": {"userData": "%s"}}`,
	"in the placement":            `{"spec": {"placement": {"inline": "%s"}}}`,
	"a document in the placement": `{"spec": {"placement": {"userData": "#cloud-config\n%s"}}}`,
	"as the placement":            `{"spec": {"placement": "%s"}}`,
	"as the spec":                 `{"spec": "%s"}`,
	"at the top":                  `{"cloudInit": "%s"}`,
	"in an object at the top":     `{"cloudInit": {"inline": "%s"}}`,
	"as the body":                 `"%s"`,
	"as the body, not quoted":     `%s`,
	"cut off":                     `{"spec": {"cloudInit": {"inline": "%s`,
	"with a bad escape":           `{"spec": {"cloudInit": {"inline": "%s\q"}}}`,
	"with a lone surrogate":       `{"spec": {"cloudInit": {"inline": "%s\ud800"}}}`,
	"with invalid UTF-8":          "{\"spec\": {\"cloudInit\": {\"inline\": \"%s\xff\"}}}",
	"after the value":             `{"spec": {}} "%s"`,
	"in the status, ignored":      `{"status": {"x": "%s"}, "spec": {"provider": "gcp", "port": 1}}`,
}

func TestCloudInit_NeverLeaks(t *testing.T) {
	t.Parallel()
	for name, body := range bodiesWithSecrets {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture()
			resp := s.do(t, "PUT", proxyA, strings.NewReplacer("%[2]s", sentinelBase64, "%s", sentinel).Replace(body))
			for _, request := range []string{"GET", "DELETE", "PUT"} {
				again := s.do(t, request, proxyA, minimalBody)
				list := s.do(t, "GET", "/v1/namespaces/default/proxies", "")
				for _, output := range []string{resp.Body.String(), again.Body.String(), list.Body.String(), s.log.String()} {
					require.NotContains(t, output, sentinel)
					require.NotContains(t, output, sentinelBase64)
				}
			}
		})
	}
}

func TestCloudInit_NeverLeaksFromPool(t *testing.T) {
	t.Parallel()
	for name, template := range bodiesWithSecrets {
		s := newFixture()
		s.server.Refresh(t.Context())
		template = strings.NewReplacer("%[2]s", sentinelBase64, "%s", sentinel).Replace(template)
		output := s.do(t, "PUT", shopPath, `{"spec": {"replicas": 1, "template": `+template+`}}`).Body.String()
		for _, call := range []string{
			"GET /v1/pools", "GET " + shopPath, "POST " + shopPath + "/rotate", "DELETE " + shopPath,
		} {
			method, target, _ := strings.Cut(call, " ")
			output += s.do(t, method, target, "").Body.String()
		}
		require.NotContains(t, output+s.log.String(), sentinel, name)
		require.NotContains(t, output+s.log.String(), sentinelBase64, name)
	}
}

func TestLog_HasInternalErrorHiddenFromClient(t *testing.T) {
	t.Parallel()
	s := newFixture()
	s.fleet.fail = errors.New("dial 192.0.2.1: refused")
	resp := s.do(t, "GET", proxyA, "")
	require.Equal(t, 500, resp.Code)
	require.NotContains(t, resp.Body.String(), "192.0.2.1")
	require.Contains(t, s.log.String(), "192.0.2.1")
	require.Contains(t, s.log.String(), `"level":"ERROR"`)
}

func TestLog_HasRouteWithoutValues(t *testing.T) {
	t.Parallel()
	s := newFixture(running("default", "a", "203.0.113.7"))
	s.do(t, "GET", proxyA+"?token=s3cret", "")
	require.Contains(t, s.log.String(), `"level":"INFO","msg":"request","method":"GET",`+
		`"route":"/v1/namespaces/:namespace/proxies/:name","status":400,"duration":0`)
	require.NotContains(t, s.log.String(), "s3cret")
	s.do(t, "GET", "/v1/s3cret/path", "")
	require.NotContains(t, s.log.String(), "s3cret")
	s.do(t, "GET", proxyA, "")
	require.Contains(t, s.log.String(), `"level":"DEBUG","msg":"request","method":"GET"`)
}

func TestLog_NamesProxyAndProblem(t *testing.T) {
	t.Parallel()
	s := newFixture(running("default", "a", "203.0.113.7"))
	s.do(t, "PUT", proxyA, `{"spec": {"provider": "S3cret", "port": 1}}`)
	require.Contains(t, s.log.String(), `"status":422,"duration":0,"namespace":"default","name":"a",`+
		`"problem":"invalid-field","field":"spec.provider"}`)
	s.do(t, "GET", "/v1/namespaces/other/proxies/S3cret", "")
	require.Contains(t, s.log.String(), `"namespace":"other","problem":"invalid-field","field":"metadata.name"}`)
	require.NotContains(t, s.log.String(), "S3cret")
	s.fleet.fail = fleet.ErrNoWorker
	s.do(t, "GET", proxyA, "")
	require.Contains(t, s.log.String(), `"name":"a","problem":"unavailable","error":"`)
}

func TestPanic_IsLoggedAndRecovered(t *testing.T) {
	t.Parallel()
	s := newFixture(running("default", "a", "203.0.113.7"))
	s.fleet.panicValue = "index out of range"
	require.Equal(t, apiError{500, "internal", "", ""}, parseError(t, s.do(t, "GET", proxyA, "")))
	require.Contains(t, s.log.String(), "index out of range")
	require.Contains(t, s.log.String(), "proxies.go")
	s.fleet.panicValue = nil
	require.Equal(t, 200, s.do(t, "GET", proxyA, "").Code)
}

func TestRedaction_DoesNotMutateProxy(t *testing.T) {
	t.Parallel()
	p := running("default", "a", "203.0.113.7")
	p.Spec.CloudInit = v1.CloudInit{Inline: sentinel}
	s := newFixture(p)
	s.do(t, "GET", proxyA, "")
	require.Equal(t, sentinel, s.fleet.proxies["default/a"].Spec.CloudInit.Inline)
}
