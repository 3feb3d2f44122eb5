package providertest

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func secretRows() []Row {
	return []Row{
		{
			Name: "SecretsStayInside", Section: "2.1", run: secretsStayInside,
			Breaks: "cloud-init and credentials leak into logs, histories and status",
		},
		{
			Name: "SecretsStayOutOfSpans", Section: "9", run: secretsStayOutOfSpans,
			Breaks: "cloud-init and credentials leak into widely readable traces",
		},
		{
			Name: "SecretsSurviveAnOutage", Section: "7", Needs: "Lab.Break", run: secretsSurviveAnOutage,
			Breaks: "a connection error echoes the request and its token",
		},
		{
			Name: "SecretsSurviveAStall", Section: "7", Needs: "Lab.Stall", run: secretsSurviveAStall,
			Breaks: "a timeout error echoes the request and its token",
		},
	}
}

// secret is a unique sentinel and the cloud-init that contains it.
type secret struct{ sentinel, cloudInit []byte }

func (s secret) login() providers.Login {
	return providers.Login{User: "user", Password: string(s.sentinel)}
}

// secrets returns a text secret and a binary one that needs escaping.
func secrets() []secret {
	text, binary := []byte("s3ntinel-"+rand.Text()), []byte("s3ntinel-"+rand.Text())
	return []secret{
		{text, fmt.Appendf(nil, "#cloud-config\npassword: %s\n", text)},
		{binary, slices.Concat([]byte("\x1f\x8b\x08\x00\xff\"\n<&"), binary, []byte("\x00\xfe'"))},
	}
}

func secretsStayInside(f *fixture) {
	f.requireNoLeaks(func(ctx context.Context, req providers.CreateRequest, rec *capture) {
		f.exercise(ctx, req, rec.recordResult)
	})
}

func secretsStayOutOfSpans(f *fixture) {
	if f.profile.ChildSpans != providers.SpansNone {
		_, rec := f.withSpan(func(ctx context.Context) { f.exercise(ctx, f.request(), ignoreResult) })
		require.NotEmpty(f, rec.started(), "the profile promises child spans, but there are none to search")
	}
	for _, secret := range secrets() {
		req := f.request()
		req.CloudInit, req.Login = secret.cloudInit, secret.login()
		parent, rec := f.withSpan(func(ctx context.Context) { f.exercise(ctx, req, ignoreResult) })
		f.requireHidden(spanText(append(rec.started(), parent)), secret) // a provider may also annotate the caller's span
	}
}

func ignoreResult(string, any, error) {}

func secretsSurviveAnOutage(f *fixture) {
	conflicting, id := f.createNew()
	f.requireNoLeaks(func(ctx context.Context, req providers.CreateRequest, rec *capture) {
		heal := f.suite.Lab.Break(f.hostT, f.p)
		defer heal()
		f.exercise(ctx, req, rec.recordResult)
		conflicting.CloudInit = req.CloudInit
		f.callAll(ctx, conflicting, id, rec.recordResult)
	})
}

func secretsSurviveAStall(f *fixture) {
	_, id := f.createNew()
	f.requireNoLeaks(func(ctx context.Context, req providers.CreateRequest, rec *capture) {
		f.stalledCalls(ctx, req, id, rec.recordResult)
	})
}

// requireNoLeaks runs calls with each secret, then searches the logs and results for it and for
// the credentials.
func (f *fixture) requireNoLeaks(calls func(context.Context, providers.CreateRequest, *capture)) {
	f.Helper()
	for _, secret := range secrets() {
		rec := new(capture)
		req := f.request()
		req.CloudInit, req.Login = secret.cloudInit, secret.login()
		calls(rec.attach(providers.WithLogger(f.Context(), rec.logger())), req, rec)
		f.requireHidden(rec.output(), secret)
	}
}

// requireHidden checks that output contains no encoding of the sentinel or of Suite.Secrets.
func (f *fixture) requireHidden(output string, planted secret) {
	f.Helper()
	all := [][]byte{planted.sentinel}
	for _, credential := range f.suite.Secrets {
		all = append(all, []byte(credential))
	}
	for _, value := range all {
		for _, form := range forms(value) {
			require.NotContains(f, output, form.text, "%q leaked %s", value, form.name)
		}
	}
}

// form is one encoding of a secret.
type form struct{ name, text string }

// minEncodedLength excludes encodings short enough to match by chance.
const minEncodedLength = 8

// forms returns the encodings in which data might be printed.
func forms(data []byte) []form {
	quoted := strconv.Quote(string(data))
	numbers := strings.Trim(fmt.Sprintf("%d", data), "[]")
	out := []form{
		{"verbatim", string(data)},
		{"quoted", quoted[1 : len(quoted)-1]},
		{"as numbers", numbers},
		{"as a list of numbers", strings.ReplaceAll(numbers, " ", ",")},
		{"as Go code", strings.TrimSuffix(strings.TrimPrefix(fmt.Sprintf("%#v", data), "[]byte{"), "}")},
		{"as hex", hex.EncodeToString(data)},
		{"as upper hex", strings.ToUpper(hex.EncodeToString(data))},
		{"in a query", url.QueryEscape(string(data))},
		{"in a path", url.PathEscape(string(data))},
		{"in JSON", inJSON(data)},
	}
	for offset := range 3 {
		for name, encoding := range map[string]*base64.Encoding{
			"base64": base64.RawStdEncoding, "base64 for URLs": base64.RawURLEncoding,
		} {
			if text := base64Core(encoding, data, offset); len(text) >= minEncodedLength {
				out = append(out, form{fmt.Sprintf("as %s after %d bytes", name, offset), text})
			}
		}
	}
	return out
}

func inJSON(data []byte) string {
	text, err := json.Marshal(string(data))
	if err != nil {
		return string(data)
	}
	return string(text[1 : len(text)-1])
}

// base64Core returns the part of the encoding of data that is independent of the surrounding
// bytes. Base64 encodes groups of three bytes, so it depends on the offset.
func base64Core(encoding *base64.Encoding, data []byte, offset int) string {
	data = data[(3-offset)%3:]
	return encoding.EncodeToString(data[:len(data)-len(data)%3])
}
