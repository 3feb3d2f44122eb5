package kubernetes

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// isRBACDenial matches the message, because admission errors have the same status and reason.
func isRBACDenial(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), `" cannot `)
}

// checkReady queries /readyz. A starting API server denies everything until it has loaded RBAC
// rules, which must not count as a permanent error. A gateway may not route the path, so a 404
// counts as ready.
func checkReady(ctx context.Context, client api) error {
	_, err := client.Raw(ctx, "/readyz")
	if err == nil || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
