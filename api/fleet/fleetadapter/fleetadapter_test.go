package fleetadapter

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestExpected_LeavesSecretsOfMembersToTheirPool(t *testing.T) {
	t.Parallel()
	ref := &v1.SecretRef{Name: "proxy", Key: "value"}
	p := v1.Proxy{
		Spec:   v1.ProxySpec{CloudInit: v1.CloudInit{SecretRef: ref}, AuthRef: ref, TLS: ref},
		Status: v1.ProxyStatus{SpecHash: "v1:0", LoginDigest: "0", Certificate: v1.Certificate{SHA256: "0"}},
	}
	require.Equal(t, []*v1.SecretRef{ref, ref}, []*v1.SecretRef{expected(p).SecretRef, expected(p).AuthRef})
	require.Equal(t, ref, expected(p).TLS)
	p.Metadata.Pool = "shop"
	require.Nil(t, expected(p).TLS)
	require.Equal(t, []*v1.SecretRef{nil, nil}, []*v1.SecretRef{expected(p).SecretRef, expected(p).AuthRef})
	require.Equal(t, "v1:0", expected(p).SpecHash, "its instance is still checked")
}
