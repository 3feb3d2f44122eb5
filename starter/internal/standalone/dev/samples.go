package dev

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/secrets"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
)

// samplesFile is the source path of the embedded samples, for messages.
const samplesFile = "docs/samples/proxies.yaml"

// checkSamplePorts reports every sample port that a wildcard listener occupies, because the
// sample could not bind it on any address.
func checkSamplePorts(ctx context.Context, file string, proxies []v1.Proxy) error {
	var errs []error
	for _, p := range proxies {
		addr := net.JoinHostPort(unusedLoopback, strconv.Itoa(p.Spec.Port))
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", addr)
		if err == nil {
			_ = l.Close()
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			errs = append(errs, fmt.Errorf(
				"port %d for the proxy %s (spec.port in %s) is in use on every address: free it (%w)",
				p.Spec.Port, p.Metadata.Name, file, err))
		}
	}
	return errors.Join(errs...)
}

// unusedLoopback is an address that no instance uses, so only a wildcard listener conflicts with
// it. On systems without this address, wildcard listeners do not block instances.
const unusedLoopback = "127.255.255.254"

// applySamples applies the samples, except those that the user has deleted. Samples left by an
// earlier run keep their instances.
func (r *runner) applySamples(ctx context.Context) error {
	entries, err := r.settings.samples()
	if err != nil {
		return err
	}
	opts := apply.Options{State: r.state, Edits: apply.UndoEdits, Logf: r.logf}
	return r.temporal.WithFleet(ctx, func(client *fleet.Client) (err error) {
		r.applied, err = apply.Manifest(ctx, client, entries, opts)
		if err != nil {
			return err
		}
		proxies, _ := manifest.Split(r.applied)
		for _, p := range proxies {
			if err := retrySample(ctx, client, p.Metadata); err != nil {
				return fmt.Errorf("%s/%s: %w", p.Metadata.Namespace, p.Metadata.Name, err)
			}
		}
		return nil
	})
}

// retrySample skips the backoff of a proxy that failed in an earlier run, because the cause may
// have been fixed since.
func retrySample(ctx context.Context, client *fleet.Client, m v1.Metadata) error {
	p, err := client.Get(ctx, m.Namespace, m.Name)
	if err == nil && p.Status.Phase != v1.PhaseRunning && !p.Status.NextAttemptAt.IsZero() {
		_, err = client.Retry(ctx, m.Namespace, m.Name, "egressfleet dev", fleet.Request{})
	}
	return err
}

// waitSamples waits until every sample is running and has forwarded a request.
func (r *runner) waitSamples(ctx context.Context) error {
	proxies, pools := manifest.Split(r.applied)
	for _, p := range proxies {
		lastLine := ""
		var failure error
		if err := wait.Poll(ctx, func(ctx context.Context) error {
			current, err := r.api().proxy(ctx, p.Metadata.Namespace, p.Metadata.Name)
			if err != nil {
				return err
			}
			if line := statusLine(current); line != lastLine {
				r.logf("  %s", line)
				lastLine = line
			}
			if failure = permanentFailure(current); failure != nil || current.Status.Held {
				return nil
			}
			return r.checkServing(ctx, current)
		}); err != nil || failure != nil {
			return errors.Join(err, failure)
		}
	}
	for _, p := range pools {
		if err := r.waitPool(ctx, p.Metadata); err != nil {
			return err
		}
	}
	return nil
}

func statusLine(p v1.Proxy) string {
	line := p.Metadata.Namespace + "/" + p.Metadata.Name + ": " + string(p.Status.Phase)
	if reason := summary.Reason(p); reason != "" {
		line += " (" + reason + ")"
	}
	if addr := summary.Address(p); addr != "" {
		line += " at " + addr
	}
	if c, ok := p.Status.Condition(v1.ConditionProvisioned); ok && c.Status != v1.ConditionTrue &&
		c.Reason != v1.ReasonProvisioning && c.Message != "" {
		line += ": " + plaintext.CollapseSpace(c.Message)
	}
	return line
}

// permanentFailure returns an error if p is blocked or in a long backoff, so that waiting is
// pointless. An attempt that is already due is still worth waiting for.
func permanentFailure(p v1.Proxy) error {
	c, _ := p.Status.Condition(v1.ConditionProvisioned)
	failed := p.Status.Phase == v1.PhaseBlocked || c.Reason == v1.ReasonPermanentError ||
		c.Reason == v1.ReasonQuotaExceeded
	if !failed || !time.Now().Before(p.Status.NextAttemptAt) {
		return nil
	}
	return fmt.Errorf("%s; fix the cause and start again", statusLine(p))
}

// checkServing verifies that p is running, forwards a request to the API, and is listed in
// discovery.
func (r *runner) checkServing(ctx context.Context, p v1.Proxy) error {
	if !p.Settled() {
		return errors.New(statusLine(p))
	}
	endpoint, _ := v1.EndpointOf(p)
	via, err := url.Parse(endpoint.URL)
	if err != nil {
		return err
	}
	if via.User, err = sampleLogin(p); err != nil {
		return err
	}
	if _, err := r.api().through(via, endpoint.CertificateSHA256).get(ctx, "/healthz"); err != nil {
		return fmt.Errorf("through %s/%s: %w", p.Metadata.Namespace, p.Metadata.Name, err)
	}
	listed, err := r.api().get(ctx, "/v1/discovery?format=txt")
	if err == nil && !slices.Contains(strings.Fields(string(listed)), endpoint.URL) {
		err = fmt.Errorf("%s/%s: discovery does not list %s yet", p.Metadata.Namespace, p.Metadata.Name, endpoint.URL)
	}
	return err
}

// sampleLogin reads a proxy's login as the worker does. It returns nil if the proxy has none.
func sampleLogin(p v1.Proxy) (*url.Userinfo, error) {
	ref := p.LoginRef()
	if ref == nil {
		return nil, nil // the login is optional
	}
	store := secrets.Store{Dir: os.Getenv(config.EnvSecretsDir), Getenv: os.Getenv}
	user, password, err := store.Login(*ref)
	return url.UserPassword(user, password), err
}

// apiClient calls the API of this run.
type apiClient struct {
	base string
	via  *url.URL // proxy to use; nil connects directly, ignoring HTTP_PROXY
	// pinned authenticates a proxy with an https URL. The API behind it has no TLS.
	pinned *tls.Config
}

func (r *runner) api() apiClient { return apiClient{base: "http://" + r.settings.API.Address()} }

func (a apiClient) through(via *url.URL, certificate string) apiClient {
	return apiClient{a.base, via, certpin.Config(certificate)}
}

func (a apiClient) ready(ctx context.Context) error {
	_, err := a.get(ctx, "/readyz")
	return err
}

func (a apiClient) proxy(ctx context.Context, namespace, name string) (p v1.Proxy, err error) {
	err = a.getJSON(ctx, "/v1/namespaces/"+namespace+"/proxies/"+name, &p)
	return p, err
}

func (a apiClient) getJSON(ctx context.Context, path string, into any) error {
	text, err := a.get(ctx, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func (a apiClient) get(ctx context.Context, path string) ([]byte, error) {
	const maxBytes = 1 << 20
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.base+path, nil)
	if err != nil {
		return nil, err
	}
	// Do not reuse connections: the instance may have been replaced.
	transport := &http.Transport{Proxy: http.ProxyURL(a.via), TLSClientConfig: a.pinned, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", req.URL, resp.Status)
	}
	return text, err
}
