package discovery_test

import (
	"bytes"
	"encoding/csv"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

func TestCSV_HoldsNoFormula(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "\t=1": "'\t=1", "\r=1": "'\r=1",
		" =1": "' =1", "a;=1": "a;'=1", "europe-west9-a": "europe-west9-a", "a=b": "a=b", "": "",
	} {
		p := proxy("default", "a", "192.0.2.1")
		p.Spec.Placement = v1.Placement{Region: text, Zone: text}
		doc, err := discovery.Render(discovery.CSV, v1.Discovery{Proxies: endpointsOf([]v1.Proxy{p})})
		require.NoError(t, err)
		rows, err := csv.NewReader(bytes.NewReader(doc.Body)).ReadAll()
		require.NoError(t, err)
		require.Equal(t, []string{want, want}, rows[1][4:6], "%q", text)
	}
}

func TestRender_OmitsAddressesThatWouldBeEvaluated(t *testing.T) {
	t.Parallel()
	for _, format := range []discovery.Format{discovery.Text, discovery.Env, discovery.PAC} {
		for _, ip := range []string{"fe80::1%$(MARK)", "192.0.2.1\nMARK=1", "192.0.2.1; MARK"} {
			proxies := []v1.Proxy{proxy("default", "a", ip), proxy("default", "b", "2001:db8::1")}
			doc, err := discovery.Render(format, v1.Discovery{Proxies: endpointsOf(proxies)})
			require.NoError(t, err)
			require.NotContains(t, string(doc.Body), "MARK", format)
			require.Contains(t, string(doc.Body), "[2001:db8::1]:3128", format)
		}
	}
}
