package server_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

func TestApply_RestrictsSecrets(t *testing.T) {
	t.Parallel()
	const none, some = "sharedSecrets: []", "sharedSecrets: [squid/users]"
	for _, c := range []struct {
		token, namespace, name, key string
		want                        int
	}{
		{"namespaces: [shop]", "", "squid", "users", http.StatusCreated},
		{some, "", "squid", "users", http.StatusCreated},
		{some, "", "squid", "admin", http.StatusForbidden},
		{some, "", "other", "users", http.StatusForbidden},
		{none, "", "squid", "users", http.StatusForbidden},
		{none, "shop", "squid", "users", http.StatusCreated},
		{some, "bank", "squid", "users", http.StatusUnprocessableEntity},
	} {
		path := filepath.Join(t.TempDir(), "tokens.yaml")
		sum := sha256.Sum256([]byte(secretOf("me")))
		text := fmt.Appendf(nil, "tokens: [{name: me, sha256: %x, scopes: [admin], %s}]", sum, c.token)
		require.NoError(t, os.WriteFile(path, text, 0o600))
		keys, err := access.Open(path, nil, nil)
		require.NoError(t, err)
		for _, field := range []string{"cloudInit.secretRef", "healthCheck.proxyAuthRef", "authRef", "tls"} {
			outer, inner, nested := strings.Cut(field, ".")
			ref := strings.TrimSuffix(fmt.Sprintf(`"name":%q,"key":%q,"namespace":%q`, c.name, c.key, c.namespace),
				`,"namespace":""`)
			if nested {
				ref = fmt.Sprintf(`%q:{%s}`, inner, ref)
			}
			proxy := fmt.Sprintf(`{"spec":{"provider":"gcp","port":3128,%q:{%s}}}`, outer, ref)
			for _, put := range []struct{ collection, body, spec string }{
				{"proxies", proxy, "spec."},
				{"pools", `{"spec":{"replicas":1,"template":` + proxy + `}}`, "spec.template.spec."},
			} {
				s := newFixtureWithKeys(keys)
				response := s.do(t, "PUT", "/v1/namespaces/shop/"+put.collection+"/a", put.body, authAs("me")...)
				require.Equal(t, c.want, response.Code, "%+v: %s", c, response.Body)
				if c.want != http.StatusCreated {
					require.Contains(t, response.Body.String(), `"field":"`+put.spec+field)
					require.Empty(t, s.fleet.ids)
				}
			}
		}
	}
}
