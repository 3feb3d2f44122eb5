package aws

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// See https://docs.aws.amazon.com/AWSEC2/latest/APIReference/errors-overview.html.
var (
	throttlingCodes = []string{"RequestLimitExceeded", "Throttling", "ThrottlingException"}
	// capacityCodes concern one zone.
	capacityCodes = []string{
		"InsufficientInstanceCapacity", "InsufficientCapacity", "InsufficientVolumeCapacity",
		"InsufficientFreeAddressesInSubnet", "UnfulfillableCapacity", "SpotMaxPriceTooLow",
	}
	// notOfferedCodes mean that one zone lacks the instance type or the volume type.
	notOfferedCodes      = []string{"Unsupported", "VolumeTypeNotAvailableInZone"}
	unauthenticatedCodes = []string{
		"AuthFailure", "SignatureDoesNotMatch", "InvalidClientTokenId", "RequestExpired", "ExpiredToken",
		"IncompleteSignature", "MissingAuthenticationToken",
	}
	forbiddenCodes = []string{
		"UnauthorizedOperation", "AccessDenied", "OptInRequired", "Blocked",
		"AuthFailure.ServiceLinkedRoleCreationNotPermitted",
	}
	permanentCodes = slices.Concat(forbiddenCodes, notOfferedCodes, []string{
		"AuthFailure", "SignatureDoesNotMatch", "OperationNotPermitted", "MissingParameter", "MissingInput",
		"UnknownParameter", "ValidationError", "TagPolicyViolation", "TagLimitExceeded",
		"RulesPerSecurityGroupLimitExceeded", "SecurityGroupsPerInterfaceLimitExceeded",
		"EncryptedVolumesNotSupported", "IncompleteSignature", "MissingAuthenticationToken",
	})
)

// codeVerifying means that AWS is validating a new account, or its first use of a region. That
// takes from minutes to four hours.
const codeVerifying = "PendingVerification"

// classify returns the class of an error from this package or from the SDK.
//
// Throttling, quotas, a lack of capacity and an account that AWS is still verifying are QuotaExceeded. Denied access,
// an invalid or unsupported request and termination protection are Permanent. Expired credentials are Transient, like
// any unknown error, because they can be renewed. Only Get reports NotFound.
func classify(err error) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	switch code := errorCode(err); {
	case slices.Contains(permanentCodes, code), strings.HasPrefix(code, "Invalid"), strings.HasPrefix(code, "Unsupported"):
		return providers.ErrPermanent
	case slices.Contains(throttlingCodes, code), slices.Contains(capacityCodes, code),
		strings.HasSuffix(code, "LimitExceeded"), code == "MaxSpotInstanceCountExceeded", code == codeVerifying:
		return providers.ErrQuotaExceeded
	default:
		return providers.ErrTransient
	}
}

func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

func hasCode(err error, codes ...string) bool { return slices.Contains(codes, errorCode(err)) }

// ignoreCodes returns nil if err has one of the codes.
func ignoreCodes(err error, codes ...string) error {
	if hasCode(err, codes...) {
		return nil
	}
	return err
}

func isUnauthenticated(err error) bool { return hasCode(err, unauthenticatedCodes...) }

// isZonal reports whether a launch created nothing and may succeed in another zone.
func isZonal(err error) bool {
	return hasCode(err, capacityCodes...) || hasCode(err, notOfferedCodes...)
}

// isRegional reports whether a launch created nothing and may succeed in another region.
func isRegional(err error) bool {
	lacksQuota := classify(err) == providers.ErrQuotaExceeded && providers.RetryAfter(err) == 0
	return isZonal(err) || lacksQuota || isPolicyDenial(err)
}

// policyDenial is a refusal by a service control policy, which no IAM policy can override. AWS
// applies one to some new accounts that denies every region but one.
type policyDenial struct {
	cause  error
	region string
}

func (e *policyDenial) Error() string {
	return strings.TrimSuffix(e.cause.Error(), ".") + "; " + e.fix()
}
func (e *policyDenial) Unwrap() error { return e.cause }

func (e *policyDenial) fix() string {
	return "replace or remove " + e.region + " in regions if the account is limited to the region that the " +
		"AWS console shows, as some new ones are; otherwise have the service control policy changed"
}

func isPolicyDenial(err error) bool {
	_, ok := errors.AsType[*policyDenial](err)
	return ok
}

// EC2 sends no Retry-After. The slowest bucket, that of RunInstances, refills in 2.5 seconds. The
// spread keeps a Pool's proxies from retrying together.
const minRetryAfter, retryAfterSpread = 2500 * time.Millisecond, 5 * time.Second

// describeError shortens an error of the SDK and removes what may be secret.
func describeError(region string, err error) error {
	if e, ok := errors.AsType[*credentialError](err); ok {
		return fmt.Errorf("get credentials: %w", e)
	}
	operation, ok := errors.AsType[*smithy.OperationError](err)
	if !ok {
		return err
	}
	err = fmt.Errorf("%s in %s: %w", operation.OperationName, region, causeOf(operation))
	if hasCode(err, throttlingCodes...) {
		return providers.WithRetryAfter(err, minRetryAfter+rand.N(retryAfterSpread)) //nolint:gosec // jitter
	}
	if hasCode(err, "ExpiredToken", "RequestExpired") {
		return fmt.Errorf("%w (renew the temporary credentials if they have expired, or correct this machine's clock)", err)
	}
	if hasCode(err, forbiddenCodes...) && strings.Contains(err.Error(), "service control policy") {
		return &policyDenial{err, region}
	}
	return err
}

// causeOf returns why a call has failed, without what may be secret.
func causeOf(call *smithy.OperationError) error {
	e, ok := errors.AsType[smithy.APIError](call)
	if !ok {
		return call.Err
	}
	// What follows these phrases is an opaque blob, or the request with its session token.
	message, _, _ := strings.Cut(e.ErrorMessage(), " Encoded authorization failure message")
	message, _, _ = strings.Cut(message, "The Canonical String")
	response, hasResponse := errors.AsType[*smithyhttp.ResponseError](call)
	switch {
	case e.ErrorCode() == "IncompleteSignature": // it quotes the Authorization header
		message = "the signature is malformed; check the access key for stray characters"
	case e.ErrorCode() == "UnknownError" && hasResponse: // the SDK's code for a body without one
		message = fmt.Sprintf("the response has the status %d, and no error code", response.HTTPStatusCode())
	}
	return &smithy.GenericAPIError{Code: e.ErrorCode(), Message: providerkit.Truncate(message)}
}

// withoutUserData drops the message of an error that quotes userData.
func withoutUserData(err error, userData []byte) error {
	e, ok := errors.AsType[smithy.APIError](err)
	if !ok || !providerkit.ContainsUserData(e.ErrorMessage(), userData) {
		return err
	}
	return &smithy.GenericAPIError{Code: e.ErrorCode(), Message: "the message is withheld because it quotes user-data"}
}
