package botauth

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

const (
	fetchTimeout      = 10 * time.Second
	maxDirectoryBytes = 256 << 10
	// clockSkew is how far in the future a directory's signature may have been created.
	clockSkew = time.Minute
)

const (
	republish   = `publish what "egressfleet identity directory" prints`
	checkServer = "check its web server, and gateway.identity.directory"
)

// Fault is what is wrong with a published directory.
type Fault struct {
	Problem string // completes "The key directory …"
	Fix     string
	// Severe is set if sites cannot verify requests now, or cannot trust them.
	Severe bool
}

// Check fetches the published directory as a verifier would, and returns its worst fault, or nil. roots is nil for the
// system's.
func (id *Identity) Check(ctx context.Context, roots *x509.CertPool) *Fault {
	resp, body, err := id.fetch(ctx, roots) //nolint:bodyclose // fetch has closed it
	if err != nil {
		return fetchFault(err)
	}
	return id.compare(resp, body, time.Now())
}

// fetchFault is never severe, because verifiers may have a copy, or reach the server from where they are.
func fetchFault(err error) *Fault {
	failure, ok := errors.AsType[*url.Error](err)
	if ok {
		err = failure.Err // without the URL, which the caller names
	}
	switch {
	case ok && failure.Timeout():
		return &Fault{Problem: "does not answer within " + fetchTimeout.String(), Fix: checkServer}
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return &Fault{
			Problem: "cannot be fetched: " + err.Error(),
			Fix:     "give its server a publicly trusted certificate, or for a test add its CA to gateway.intercept.siteCA",
		}
	default:
		return &Fault{Problem: "cannot be fetched: " + err.Error(), Fix: checkServer}
	}
}

func (id *Identity) fetch(ctx context.Context, roots *x509.CertPool) (*http.Response, []byte, error) {
	client := &http.Client{
		Timeout:       fetchTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:              http.ProxyFromEnvironment,
			TLSClientConfig:    &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			DisableKeepAlives:  true,
			DisableCompression: true, // Content-Digest covers the body as it is sent
		},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, id.DirectoryURL(), nil)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("Accept", DirectoryType)
	resp, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := limitfile.ReadAll(resp.Body, "the response", maxDirectoryBytes)
	return resp, body, err
}

func severe(problem, fix string) *Fault { return &Fault{Problem: problem, Fix: fix, Severe: true} }

func (id *Identity) compare(resp *http.Response, body []byte, now time.Time) *Fault {
	switch answers := fmt.Sprint("answers ", resp.StatusCode); {
	case resp.StatusCode >= http.StatusInternalServerError:
		return &Fault{Problem: answers, Fix: checkServer}
	case resp.Header.Get("Location") != "":
		return severe(answers+", but verifiers follow no redirect", "serve it at that URL itself")
	case resp.StatusCode != http.StatusOK:
		return severe(answers+" instead of 200", republish)
	}
	published, fault := publishedKeys(body)
	if fault != nil {
		return fault
	}
	if mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); mediaType != DirectoryType {
		return severe("has the wrong Content-Type", "serve it as "+DirectoryType)
	}
	digest := resp.Header.Get("Content-Digest")
	if strings.Contains(digest, "sha-256=") && !strings.Contains(digest, contentDigest(body)) {
		return severe("does not match its Content-Digest", republish+", and add no newline to the body")
	}

	for i, key := range id.Keys {
		fault = &Fault{Problem: "lacks the key " + key.ID, Fix: republish, Severe: true}
		if slices.Contains(published, key.ID) {
			fault = id.checkSignature(resp.Header, key, now)
		}
		if fault != nil {
			fault.Severe = fault.Severe && i == 0 // the other keys sign no request
			return fault
		}
	}
	for _, keyID := range published {
		if !slices.ContainsFunc(id.Keys, func(k Key) bool { return k.ID == keyID }) {
			return &Fault{Problem: "still has the key " + keyID + ", which is not in gateway.identity.keys", Fix: republish}
		}
	}
	return nil
}

// publishedKeys returns the IDs of the Ed25519 keys in a JWK Set.
func publishedKeys(body []byte) (keyIDs []string, _ *Fault) {
	var set struct {
		Keys []struct {
			Curve   string `json:"crv"`
			Public  string `json:"x"`
			Private string `json:"d"`
		} `json:"keys"`
	}
	if err := json.Unmarshal(body, &set); err != nil {
		return nil, severe("is not a set of keys in JSON", republish)
	}
	for _, key := range set.Keys {
		if key.Private != "" {
			return nil, severe("shows a private key, with which anybody can sign", "replace that key, and "+republish)
		}
		if key.Curve == "Ed25519" {
			keyIDs = append(keyIDs, thumbprint(key.Public))
		}
	}
	return keyIDs, nil
}

// These read the parts of a structured header (RFC 9651) that a directory's signatures use. A header that they misread
// fails to verify.
var (
	memberPattern     = regexp.MustCompile(`([a-z*][a-z0-9_.*-]*)=((?:"(?:[^"\\]|\\.)*"|[^",])*)`)
	identifierPattern = regexp.MustCompile(`"([^"]*)"(?:;req)?`)
	createdPattern    = regexp.MustCompile(`;created=(\d+)`)
	expiresPattern    = regexp.MustCompile(`;expires=(\d+)`)
)

// members returns the values of a dictionary by their labels.
func members(lines []string) map[string]string {
	byLabel := map[string]string{}
	for _, match := range memberPattern.FindAllStringSubmatch(strings.Join(lines, ","), -1) {
		byLabel[match[1]] = strings.TrimSpace(match[2])
	}
	return byLabel
}

// checkSignature checks that key has signed the response, and that this will hold for a while.
func (id *Identity) checkSignature(h http.Header, key Key, now time.Time) *Fault {
	input, found := id.verifiedInput(h, key)
	if !found {
		problem := "has no valid signature by the key " + key.ID + " for " + id.authority()
		return severe(problem, republish+", with its headers")
	}
	created := timeParameter(createdPattern, input)
	expires := timeParameter(expiresPattern, input)
	const layout = "2006-01-02 15:04 MST"
	switch {
	case created.IsZero(), expires.IsZero():
		return severe("has a signature without created or expires", republish)
	case created.After(now.Add(clockSkew)):
		return severe("is not valid before "+created.Format(layout), "correct the clock, and "+republish)
	case !expires.After(now):
		return severe("has a signature that expired on "+expires.Format(layout), republish)
	case expires.Sub(now) < expires.Sub(created)/4:
		return &Fault{Problem: "has a signature that expires on " + expires.Format(layout), Fix: republish}
	default:
		return nil
	}
}

// verifiedInput returns the member of Signature-Input whose signature key has made for this host.
func (id *Identity) verifiedInput(h http.Header, key Key) (input string, found bool) {
	signatures := members(h["Signature"])
	for label, input := range members(h["Signature-Input"]) {
		identifiers, parameters, _ := strings.Cut(input, ")")
		isForDirectory := strings.Contains(identifiers, requestedAuthority) &&
			strings.Contains(parameters, `;tag="`+directoryTag+`"`)
		if !isForDirectory || !strings.Contains(parameters, `;keyid="`+key.ID+`"`) {
			continue
		}
		var covered []component
		for _, match := range identifierPattern.FindAllStringSubmatch(identifiers, -1) {
			c := component{identifier: match[0], value: strings.Join(h.Values(match[1]), ", ")}
			if c.identifier == requestedAuthority {
				c.value = id.authority()
			}
			covered = append(covered, c)
		}
		signature, err := base64.StdEncoding.DecodeString(strings.Trim(signatures[label], ":"))
		if err == nil && ed25519.Verify(key.public, signatureBase(covered, input), signature) {
			return input, true
		}
	}
	return "", false
}

// timeParameter returns the zero time if input lacks the parameter.
func timeParameter(pattern *regexp.Regexp, input string) time.Time {
	match := pattern.FindStringSubmatch(input)
	if match == nil {
		return time.Time{}
	}
	seconds, err := strconv.ParseInt(match[1], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}
