package web

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

func (h *Handler) showPoolForm(c *echo.Context) error {
	return h.renderPoolForm(c, http.StatusOK, page.Submission{})
}

// fillPoolForm copies settings from another Pool, and keeps the rest of what was typed. The form comes in a POST,
// because a secret that was pasted by mistake must not end up in a URL.
func (h *Handler) fillPoolForm(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	return h.renderPoolForm(c, http.StatusOK, page.Submission{Values: form})
}

func (h *Handler) renderPoolForm(c *echo.Context, status int, s page.Submission) error {
	ctx := c.Request().Context()
	form := page.NewPoolForm(h.viewer(c), h.providerNames(ctx), rand.Text(), s)
	from := cmp.Or(c.QueryParam("from"), s.Values.Get("from"))
	return render(c, status, form.StartFrom(h.visiblePools(ctx), from))
}

// providerNames is empty if this process does not know the providers.
func (h *Handler) providerNames(ctx context.Context) (names []string) {
	list, _ := h.REST.Providers(ctx)
	for _, p := range list.Items {
		names = append(names, p.Name)
	}
	return names
}

func (h *Handler) submitPool(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	p, errs := page.ParsePool(form)
	// The namespace check and the audit log read these, as they do on other routes.
	c.SetPathValues(echo.PathValues{
		{Name: "namespace", Value: p.Metadata.Namespace},
		{Name: "name", Value: p.Metadata.Name},
	})

	errs = append(errs, h.checkPool(c.Request().Context(), p, form)...)
	if len(errs) == 0 {
		create := func(c *echo.Context) error { return h.createPool(c.Request().Context(), p, form.Get("key")) }
		err = auth.Require(access.ScopeWrite)(create)(c)
		if err == nil {
			return redirectToPool(c, "create")
		}
		errs = []error{err}
	} else if err := h.listedNameConflict(c.Request().Context(), p); err != nil {
		errs = append(errs, err)
	}
	status, s := rejected(c, form, errs...)
	return h.renderPoolForm(c, status, s)
}

// checkPool finds the mistakes that the API would refuse, and those with which it would accept a Pool that stalls.
// The API allows the latter, because a document may be applied before its provider or its secrets are in place.
func (h *Handler) checkPool(ctx context.Context, p v1.Pool, form url.Values) (errs []error) {
	errs = page.PoolMistakes(form, speccheck.Pool)

	spec := p.Spec.Template.Spec
	providers := h.providerNames(ctx)
	isUnknown := len(providers) > 0 && !slices.Contains(providers, spec.Provider)
	switch {
	case isUnknown: // which secrets it needs is unknown too
		errs = append(errs, &v1.FieldError{
			Field: templatePath + "provider", Value: spec.Provider,
			Problem: "is not in the providers file; use one of " + strings.Join(providers, ", "),
		})
	case spec.Provider != "" && form.Get("withoutSecrets") == "":
		errs = append(errs, h.emptySecrets(ctx, spec)...)
	}
	return append(errs, h.unusableSecrets(ctx, p)...)
}

// createPool refuses an existing name, because the form would replace that Pool's whole spec. A Pool that already has
// the form's spec counts as created: the form has been sent twice, perhaps to another replica of the API.
func (h *Handler) createPool(ctx context.Context, p v1.Pool, key string) error {
	namespace, name := p.Metadata.Namespace, p.Metadata.Name
	switch existing, err := h.REST.Pool(ctx, namespace, name); {
	case errors.Is(err, fleet.ErrNotFound):
	case err != nil:
		return err
	default:
		return nameConflict(existing, p)
	}
	_, err := h.REST.ApplyPool(ctx, openapi.ApplyPoolRequestObject{
		Namespace: namespace, Name: name, Params: openapi.ApplyPoolParams{IdempotencyKey: &key},
		Body: &openapi.PoolInput{Spec: p.Spec},
	})
	return err
}

// listedNameConflict shows a taken name together with a form's other mistakes, which keep it from reaching createPool.
func (h *Handler) listedNameConflict(ctx context.Context, p v1.Pool) error {
	for _, existing := range h.visiblePools(ctx) {
		if existing.Metadata.Namespace == p.Metadata.Namespace && existing.Metadata.Name == p.Metadata.Name {
			return nameConflict(existing, p)
		}
	}
	return nil
}

// nameConflict returns nil if existing is what p would create.
func nameConflict(existing, p v1.Pool) error {
	name := p.Metadata.Name
	switch {
	case existing.Status.Phase == v1.PoolDeleting:
		return problem.Conflict.ForField("metadata.name", name, "is still being deleted; wait, or choose another name")
	case isSameSpec(existing.Spec, p.Spec):
		return nil
	default:
		return problem.Conflict.ForField("metadata.name", name,
			"already exists in this namespace, with other settings; choose another name")
	}
}

// isSameSpec compares specs as they are stored, so that an empty map equals a nil one.
func isSameSpec(a, b v1.PoolSpec) bool {
	first, firstErr := json.Marshal(a)
	second, secondErr := json.Marshal(b)
	return firstErr == nil && secondErr == nil && bytes.Equal(first, second)
}
