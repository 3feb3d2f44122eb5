package gcp

import (
	"context"
	"fmt"
	"net/http"

	compute "cloud.google.com/go/compute/apiv1"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/api/option"
	transport "google.golang.org/api/transport/http"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// clients holds Google's API clients, which share one connection pool.
type clients struct {
	base            *http.Transport
	roundTripper    http.RoundTripper
	options         []option.ClientOption
	instanceClient  *compute.InstancesClient
	operationClient *compute.ZoneOperationsClient
	diskClient      *compute.DisksClient
	zoneClient      *compute.ZonesClient
	regionClient    *compute.RegionsClient
	projectClient   *compute.ProjectsClient
	firewallClient  *compute.FirewallsClient
	machineClient   *compute.MachineTypesClient
	imageClient     *compute.ImagesClient
	networkClient   *compute.NetworksClient
	subnetClient    *compute.SubnetworksClient
}

func newClients(ctx context.Context, s settings) (clients, error) {
	c := clients{base: providerkit.NewTransport(), options: []option.ClientOption{option.WithLogger(discardLogger())}}
	roundTripper, err := newRoundTripper(ctx, s, c.base)
	if err != nil {
		return clients{}, err
	}
	c.roundTripper = roundTripper
	if s.Endpoint != "" {
		c.options = append(c.options, option.WithEndpoint(s.Endpoint))
	}
	return c, c.connect(ctx, roundTripper)
}

// connect creates the clients. It does not use the network.
func (c *clients) connect(ctx context.Context, roundTripper http.RoundTripper) (err error) {
	opts := append(c.options, option.WithHTTPClient(&http.Client{Transport: roundTripper}))
	keepFirst := func(clientErr error) {
		if err == nil && clientErr != nil {
			err = fmt.Errorf("endpoint: %w", clientErr)
		}
	}
	var e error
	c.instanceClient, e = compute.NewInstancesRESTClient(ctx, opts...)
	keepFirst(e)
	c.operationClient, e = compute.NewZoneOperationsRESTClient(ctx, opts...)
	keepFirst(e)
	c.diskClient, e = compute.NewDisksRESTClient(ctx, opts...)
	keepFirst(e)
	c.zoneClient, e = compute.NewZonesRESTClient(ctx, opts...)
	keepFirst(e)
	c.regionClient, e = compute.NewRegionsRESTClient(ctx, opts...)
	keepFirst(e)
	c.projectClient, e = compute.NewProjectsRESTClient(ctx, opts...)
	keepFirst(e)
	c.firewallClient, e = compute.NewFirewallsRESTClient(ctx, opts...)
	keepFirst(e)
	c.machineClient, e = compute.NewMachineTypesRESTClient(ctx, opts...)
	keepFirst(e)
	c.imageClient, e = compute.NewImagesRESTClient(ctx, opts...)
	keepFirst(e)
	c.networkClient, e = compute.NewNetworksRESTClient(ctx, opts...)
	keepFirst(e)
	c.subnetClient, e = compute.NewSubnetworksRESTClient(ctx, opts...)
	keepFirst(e)
	return err
}

func (c *clients) close() { c.base.CloseIdleConnections() }

// newRoundTripper adds authentication, logging, tracing and limits to base. Requests without a parent
// span bypass Google's transport, which would start a new trace. The Authorization header is set
// here because Google's transport caches a token across key rotation.
func newRoundTripper(ctx context.Context, s settings, base http.RoundTripper) (http.RoundTripper, error) {
	logged := withWireLog(providerkit.LimitResponses(base, providerkit.MaxResponseBytes))
	traced, err := transport.NewTransport(ctx, withSpanName(logged),
		option.WithoutAuthentication(), option.WithLogger(discardLogger()))
	if err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	tokens := newTokenSource(s, providerkit.LimitResponses(base, providerkit.MaxCredentialsBytes))
	if err := tokens.loadKey(ctx); err != nil {
		return nil, err
	}
	send := roundTrip(func(r *http.Request) (*http.Response, error) { //nolint:contextcheck // uses the request's context
		r, err := tokens.authorize(r)
		if err != nil {
			return nil, err
		}
		if trace.SpanContextFromContext(r.Context()).IsValid() {
			return traced.RoundTrip(r)
		}
		return logged.RoundTrip(r)
	})
	return withTokenRenewal(tokens, send), nil
}

// withSpanName gives the span of Google's transport its released name, such as "HTTP GET". That transport has no option
// for the name, and its default has been the bare method since otelhttp 0.73.
func withSpanName(next http.RoundTripper) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		trace.SpanFromContext(r.Context()).SetName("HTTP " + r.Method)
		return next.RoundTrip(r)
	}
}

// withTokenRenewal repeats a request once, with a new token, if the API has refused the token of a person's login.
// A login can end while its token seems valid for up to an hour, and only the token server says that it has.
func withTokenRenewal(tokens *tokenSource, send roundTrip) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		response, err := send(r)
		if err != nil || response.StatusCode != http.StatusUnauthorized {
			return response, err
		}
		dropped := tokens.dropLoginToken()
		canRepeat := r.Body == nil || r.GetBody != nil
		if !dropped || !canRepeat {
			return response, nil
		}

		_ = response.Body.Close()
		again := r.Clone(r.Context())
		if r.GetBody != nil {
			again.Body, err = r.GetBody()
			if err != nil {
				return nil, err
			}
		}
		return send(again)
	}
}

// roundTrip adapts a function to http.RoundTripper.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
