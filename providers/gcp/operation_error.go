package gcp

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// failedOperation is the error of a failed operation. Google's client drops the codes, which
// makes an exhausted quota look like a missing permission.
type failedOperation struct {
	reasons []string // the code of every error and the reasons in their details
	message string
	status  int // 0 if the operation reports none
}

func (f *failedOperation) Error() string {
	return cmp.Or(providerkit.Truncate(strings.Join(f.reasons, ", ")), fmt.Sprintf("HTTP %d", f.status)) + ": " + f.message
}

// notFound reports whether the operation's target did not exist.
func (f *failedOperation) notFound() bool {
	return f.status == http.StatusNotFound || slices.Equal(f.reasons, []string{"RESOURCE_NOT_FOUND"})
}

// failureOf returns the operation's error, or nil if it is running or succeeded.
func failureOf(op *computepb.Operation) *failedOperation {
	all := op.GetError().GetErrors()
	status := int(op.GetHttpErrorStatusCode())
	noError := len(all) == 0 && status < http.StatusMultipleChoices
	if op.GetStatus() != computepb.Operation_DONE || noError {
		return nil
	}
	var codes, texts []string
	for _, entry := range all {
		codes, texts = appendNew(codes, entry.GetCode()), appendNew(texts, entry.GetMessage())
		for _, detail := range entry.GetErrorDetails() {
			codes = appendNew(codes, detail.GetErrorInfo().GetReason())
			texts = appendNew(texts, detail.GetLocalizedMessage().GetMessage())
			if quota := detail.GetQuotaInfo(); quota != nil {
				codes = appendNew(codes, "QUOTA_EXCEEDED")
				texts = appendNew(texts, fmt.Sprintf("The limit %s is %g.",
					cmp.Or(quota.GetLimitName(), quota.GetMetricName()), quota.GetLimit()))
			}
		}
	}
	message := cmp.Or(strings.Join(texts, " "), op.GetHttpErrorMessage())
	return &failedOperation{reasons: codes, message: providerkit.Truncate(message), status: status}
}

// appendNew appends text unless it is empty or already present.
func appendNew(all []string, text string) []string {
	if text == "" || slices.Contains(all, text) {
		return all
	}
	return append(all, text)
}
