package hetzner

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// codeTokenReadonly is the former code for a write with a read-only token, now "forbidden".
const codeTokenReadonly hcloud.ErrorCode = "token_readonly"

// classify uses the error's code, because a status is ambiguous: 403 also reports quotas and
// maintenance. not_found is Transient, since only Get can tell that it is about the server.
// https://docs.hetzner.cloud/reference/cloud#description/errors
func classify(err error) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	switch codeOf(err) {
	case hcloud.ErrorCodeResourceLimitExceeded, hcloud.ErrorCodeResourceUnavailable, hcloud.ErrorCodePlacementError,
		hcloud.ErrorCodeRateLimitExceeded:
		return providers.ErrQuotaExceeded
	case hcloud.ErrorCodeInvalidInput, hcloud.ErrorCodeJSONError, hcloud.ErrorCodeInvalidServerType,
		hcloud.ErrorCodeUnauthorized, hcloud.ErrorCodeForbidden, codeTokenReadonly, hcloud.ErrorCodeProtected,
		hcloud.ErrorCodeResourceLocked, hcloud.ErrorUnsupportedError, hcloud.ErrorDeprecatedAPIEndpoint:
		return providers.ErrPermanent
	default:
		return providers.ErrTransient
	}
}

// codeOf returns the code of an error from the API, or "".
func codeOf(err error) hcloud.ErrorCode {
	apiErr, _ := errors.AsType[hcloud.Error](err)
	return apiErr.Code
}

// sanitize returns an API error with its invalid fields in the message, and without user-data.
func sanitize(err error, userData []byte) error {
	apiErr, ok := errors.AsType[hcloud.Error](err)
	if !ok {
		return err
	}
	message := apiErr.Message
	details, _ := apiErr.Details.(hcloud.ErrorDetailsInvalidInput)
	quotesUserData := false
	for _, field := range details.Fields {
		message += fmt.Sprintf("; %s: %s", field.Name, strings.Join(field.Messages, ", "))
		quotesUserData = quotesUserData || field.Name == "user_data"
	}
	if quotesUserData || providerkit.ContainsUserData(message, userData) {
		message = "spec.cloudInit: the API rejected it; the message is withheld because it may quote secrets"
	}
	return hcloud.Error{Code: apiErr.Code, Message: providerkit.Truncate(message)}
}
