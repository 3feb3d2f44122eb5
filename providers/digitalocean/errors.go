package digitalocean

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// errNotTheAPI keeps a gateway's empty JSON from proving that a Droplet is gone.
var errNotTheAPI = errors.New("the response is not from DigitalOcean's API; check the setting endpoint")

// The parts of unavailableRE, which matches a refusal that another region may not repeat.
const (
	shortage = `(not available|no longer available|unavailable|disabled|capacity)`
	// offering also matches a region's slug as a word of its own, as in "fra1 is unavailable."
	offering = `(region|datacenter|\bsize\b|(^|[^-\w])[a-z]{3}\d+($|[^-\w]))`
)

// The API has one status and ID for every request that it cannot process, so only the message tells
// them apart. The reference lists no messages; these follow users' reports.
var (
	limitRE       = regexp.MustCompile(`(?i)droplet limit`)
	unavailableRE = regexp.MustCompile(`(?i)` + shortage + `.*` + offering + `|` + offering + `.*` + shortage)
	pendingRE     = regexp.MustCompile(`(?i)pending event`)
	keyRE         = regexp.MustCompile(`(?i)key identifier`)
)

// classify leaves 404 Transient, since only Get can tell that it is about the Droplet.
//
// A 422 about the Droplet limit, or about a size or region that is not available, is QuotaExceeded, and so is a 429,
// which budget.Observe has already classified. A create that is accepted and then fails is Transient, because
// DigitalOcean gives no reason for it.
func classify(err error) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	switch status := statusOf(err); {
	case says(err, limitRE), says(err, unavailableRE):
		return providers.ErrQuotaExceeded
	case says(err, pendingRE), says(err, keyRE): // another worker may just have deleted the unused key
		return providers.ErrTransient
	case status == http.StatusBadRequest, status == http.StatusUnauthorized, status == http.StatusForbidden,
		status == http.StatusUnprocessableEntity:
		return providers.ErrPermanent
	default:
		return providers.ErrTransient
	}
}

// statusOf returns the status of an error from the API, or 0.
func statusOf(err error) int {
	if apiErr, ok := errors.AsType[*godo.ErrorResponse](err); ok {
		return apiErr.Response.StatusCode
	}
	return 0
}

// says reports whether err is a 422 whose message matches pattern.
func says(err error, pattern *regexp.Regexp) bool {
	apiErr, ok := errors.AsType[*godo.ErrorResponse](err)
	return ok && statusOf(err) == http.StatusUnprocessableEntity && pattern.MatchString(apiErr.Message)
}

// hadNoEffect reports whether the request that failed with err is known not to have been carried out.
func hadNoEffect(err error) bool {
	status := statusOf(err)
	refused := status >= http.StatusBadRequest && status < http.StatusInternalServerError &&
		status != http.StatusRequestTimeout
	return refused || errors.Is(err, cloudapi.ErrThrottled) || cloudapi.NotSent(err)
}

func ignoreNotFound(err error) error {
	if statusOf(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// keepOnlyMessage reduces a JSON error to the fields that are used. godo decodes it into the struct that also
// holds the response, so a gateway's {"response": null} would make the error panic.
func keepOnlyMessage(_ *http.Request, response *http.Response) {
	if response.StatusCode < http.StatusBadRequest {
		return
	}
	var fields struct {
		Message   string `json:"message"`
		RequestID string `json:"request_id"`
	}
	body, _ := io.ReadAll(response.Body) // it is in memory
	if json.Valid(body) {
		_ = json.Unmarshal(body, &fields)
		body, _ = json.Marshal(fields)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
}

// sanitize shortens the message of an error from the API in place, and withholds one that quotes userData.
func sanitize(err error, userData []byte) error {
	if apiErr, ok := errors.AsType[*godo.ErrorResponse](err); ok {
		if providerkit.ContainsUserData(apiErr.Error(), userData) {
			apiErr.Message = "spec.cloudInit: the API rejected it; the message is withheld because it may quote secrets"
		}
		apiErr.Message = providerkit.Truncate(apiErr.Message)
	}
	return err
}

func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	if err = sanitize(err, nil); statusOf(err) == http.StatusForbidden {
		err = fmt.Errorf("%w; check the token's scopes and the account's status", err)
	}
	return p.reporter.Fail(ctx, classify(err), op, id, err)
}
