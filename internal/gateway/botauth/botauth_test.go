package botauth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The key is that of RFC 9421, appendix B.1.4. The vectors are those for Ed25519 in the appendix "Test Vectors" of
// draft-meunier-webbotauth-httpsig-protocol, by Thibault Meunier and others.
const (
	vectorSeed    = "n4Ni-HpISpVObnQMW0wOhCKROaIKqKtW_2ZYb2p9KcU"
	vectorCreated = 1735689600
)

func vectorKey(t *testing.T) ed25519.PrivateKey {
	seed, err := base64.RawURLEncoding.DecodeString(vectorSeed)
	require.NoError(t, err)
	return ed25519.NewKeyFromSeed(seed)
}

func newIdentity(t *testing.T, keys int) *Identity {
	id := &Identity{Origin: "https://bot.invalid"}
	for range keys {
		key, _, err := GenerateKey()
		require.NoError(t, err)
		id.Keys = append(id.Keys, key)
	}
	return id
}

func TestSignature_ReproducesTheDraftsVectors(t *testing.T) {
	key := newKey(vectorKey(t))
	id := &Identity{Origin: "https://signature-agent.test"}
	for _, v := range []struct {
		form                            Form
		expires                         int64
		nonce, agent, covered, expected string
	}{
		{
			form: FormDictionary, expires: 4889289600,
			nonce:    "n9p433xm+NJ3ph3upfBIGmsuwHw387YV7Q/F+6BSpGCVjYCqQw6rznNA8PVVLySrAWsv0hQtFioQb6E1YsauiA==",
			agent:    `agent2="https://signature-agent.test"`,
			covered:  `("@authority" "signature-agent";key="agent2")`,
			expected: "RdNFx5Bj6au3YgAMQL/RzmUlZE8QZLIaXGRpw985hWnwPfMxT228NMk6ehRS1PSl4e8PhbNZACSanGdhEwYCCg==",
		},
		{
			form: FormString, expires: 1735693200,
			nonce:    "e8N7S2MFd/qrd6T2R3tdfAuuANngKI7LFtKYI/vowzk4lAZYadIX6wW25MwG7DCT9RUKAJ0qVkU0mEeLElW1qg==",
			agent:    `"https://signature-agent.test"`,
			covered:  `("@authority" "signature-agent")`,
			expected: "jdq0SqOwHdyHr9+r5jw3iYZH6aNGKijYp/EstF4RQTQdi5N5YYKrD+mCT1HA1nZDsi6nJKuHxUi/5Syp3rLWBA==",
		},
	} {
		nonce, err := base64.StdEncoding.DecodeString(v.nonce)
		require.NoError(t, err)
		header, agent := id.agent(v.form, "agent2")
		parameters := requestParameters(key, time.Unix(vectorCreated, 0), time.Unix(v.expires, 0), nonce)
		input, signature := key.signature("sig2", []component{{`"@authority"`, "example.com"}, agent}, parameters)

		assert.Equal(t, v.agent, header)
		assert.Equal(t, "sig2="+v.covered+`;created=1735689600;keyid="`+testKeyID+`";alg="ed25519"`+
			fmt.Sprintf(";expires=%d", v.expires)+`;nonce="`+v.nonce+`";tag="web-bot-auth"`, input)
		assert.Equal(t, "sig2=:"+v.expected+":", signature)
	}
}

func TestDirectory_ReproducesTheDraftsVector(t *testing.T) {
	id := &Identity{Origin: "https://signature-agent.test", Keys: []Key{newKey(vectorKey(t))}}
	header, body := id.Directory(time.Unix(vectorCreated, 0), time.Unix(4889289600, 0))
	const exactBody = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"poqkLGiymh_W0uP6PZFw-dvez3QJT5SolqXBCW38r0U",` +
		`"x":"JrQLj5P_89iXES9-vFgrIy29clF9CC_oPPsw3c5D0bs","use":"sig"}]}`
	assert.Equal(t, exactBody, body) //nolint:testifylint // the digest covers each byte
	assert.Equal(t, http.Header{
		"Content-Type":   {"application/http-message-signatures-directory+json"},
		"Content-Digest": {"sha-256=:CADMT2aBdV/rqQr/NIru64ERQkCobVvllA4V0fLFDu0=:"},
		"Signature-Input": {`binding=("@authority";req "content-digest");created=1735689600;expires=4889289600` +
			`;keyid="poqkLGiymh_W0uP6PZFw-dvez3QJT5SolqXBCW38r0U";tag="http-message-signatures-directory"`},
		"Signature": {"binding=:l6P8R67tm3kujAxbHWio7ll01qrEZ0dKD/WWlGhNYEmTnFZM8Wt0VQ9zqGfvo7T/UMkBxsigzChM1Gpz7gOVBg==:"},
	}, header)
}

func TestSign_CoversTheRequestWithTheFirstKey(t *testing.T) {
	const url = `"https://bot.invalid/.well-known/http-message-signatures-directory"`
	for form, want := range map[Form]struct{ header, line string }{
		"":                {`"https://bot.invalid"`, `"signature-agent": "https://bot.invalid"`},
		FormDictionary:    {`sig1="https://bot.invalid"`, `"signature-agent";key="sig1": "https://bot.invalid"`},
		FormDictionaryURL: {"sig1=" + url, `"signature-agent";key="sig1": ` + url},
	} {
		for host, authority := range map[string]string{
			"Shop.Invalid:443": "shop.invalid", "shop.invalid:8443": "shop.invalid:8443", "[::1]": "[::1]",
		} {
			synctest.Test(t, func(t *testing.T) {
				id := newIdentity(t, 2)
				h := http.Header{"Signature-Agent": {"stale"}}
				id.Sign(h, Request{Method: "POST", Host: host, PathAndQuery: "/a%20b/?q=1?2"}, form)

				assert.Equal(t, []string{want.header}, h["Signature-Agent"])
				assert.True(t, IsSigned(h))
				input := strings.TrimPrefix(h.Get("Signature-Input"), "sig1=")
				now := time.Now().Unix()
				assert.Regexp(t, fmt.Sprintf(`\);created=%d;keyid="%s";alg="ed25519";expires=%d;nonce="[^"]{86}=="`,
					now, id.Keys[0].ID, now+60), input)
				base := `"@authority": ` + authority + "\n\"@method\": POST\n\"@path\": /a%20b/\n" + want.line +
					"\n\"@signature-params\": " + input
				signature, err := base64.StdEncoding.DecodeString(strings.Split(h.Get("Signature"), ":")[1])
				require.NoError(t, err)
				assert.True(t, ed25519.Verify(id.Keys[0].public, []byte(base), signature), base)
			})
		}
	}
}

func TestIsSigned_KnowsOnlyWebBotAuth(t *testing.T) {
	for _, h := range []http.Header{{"Signature": {`keyId="a"`}}, {"Signature-Input": {`a=();tag="payments"`}}} {
		assert.True(t, HasSignature(h))
		assert.False(t, IsSigned(h))
	}
	assert.False(t, HasSignature(http.Header{"Signature-Agent": {`"https://bot.invalid"`}}))
}

func TestParseKey_NamesTheFaultAndQuotesNothing(t *testing.T) {
	key, text, err := GenerateKey()
	require.NoError(t, err)
	parsed, err := ParseKey(append([]byte("a comment\n"), text...))
	require.NoError(t, err)
	require.Equal(t, key.ID, parsed.ID)

	testKey, err := x509.MarshalPKCS8PrivateKey(vectorKey(t))
	require.NoError(t, err)
	curveKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	otherKey, err := x509.MarshalPKCS8PrivateKey(curveKey)
	require.NoError(t, err)
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	for text, want := range map[string]string{
		"":                                       "is not an unencrypted key in PEM",
		`{"d":"` + vectorSeed + `"}`:             "is not an unencrypted key in PEM",
		encode("ENCRYPTED PRIVATE KEY", testKey): "is not an unencrypted key in PEM",
		encode(pemType, otherKey):                "is not an Ed25519 key",
		encode(pemType, testKey[:20]):            "is not an Ed25519 key",
		encode(pemType, testKey):                 "is the test key of RFC 9421",
		string(text[:60]):                        "is damaged or cut short",
		string(text) + string(text):              "has more than one key",
	} {
		_, err := ParseKey([]byte(text))
		require.ErrorContains(t, err, want)
		assert.NotRegexp(t, `[\w+/-]{20}`, err.Error())
	}
}

func TestKey_CannotBePrinted(t *testing.T) {
	private := vectorKey(t)
	id := Identity{Keys: []Key{newKey(private)}}
	inDecimal := strings.Trim(fmt.Sprintf("%d", private.Seed()), "[]")
	assert.NotContains(t, fmt.Sprintf("%v %+v", id, id), inDecimal)
	assert.NotRegexp(t, `0x9f, 0x83, 0x62`, fmt.Sprintf("%#v", id))
}

func TestParseOrigin(t *testing.T) {
	for text, want := range map[string]string{
		"https://bot.example": "https://bot.example", "HTTPS://Bot.Example:443/": "https://bot.example",
		"https://bücher.example:8443" + DirectoryPath: "https://xn--bcher-kva.example:8443",
		"https://[::1]": "https://[::1]",
	} {
		got, err := ParseOrigin(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, got)
	}
	for text, want := range map[string]string{
		"bot.example": "not an HTTPS origin", "http://bot.example": "not an HTTPS origin", "https://": "not an HTTPS origin",
		"https://ann:sentinel@bot.example": "not an HTTPS origin", `https://bot"example`: "not an HTTPS origin",
		"https://bot.example/keys": "has a path", "https://bot.example?a": "has a path",
		"https://bot.example:70000": "out of range", "https://bot.example:0": "out of range",
	} {
		_, err := ParseOrigin(text)
		require.ErrorContains(t, err, want, text)
		assert.NotContains(t, err.Error(), "sentinel")
	}
}
