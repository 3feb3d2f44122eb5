package middleware

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/response"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Log logs each request, and adds an audit line for each write. It never logs a body, a
// query or a rejected value.
func Log(log *slog.Logger, now func() time.Time) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			start := now()
			var details *[]slog.Attr
			if isWrite(c) {
				details = new([]slog.Attr)
				c.SetRequest(c.Request().WithContext(context.WithValue(c.Request().Context(), auditKey{}, details)))
			}
			err := next(c)
			ctx := c.Request().Context()
			if level := logLevel(c); log.Enabled(ctx, level) {
				log.LogAttrs(ctx, level, "request", requestAttrs(c, now().Sub(start))...)
			}
			if details != nil {
				log.LogAttrs(ctx, slog.LevelInfo, "audit", append(auditAttrs(c), *details...)...)
			}
			return err
		}
	}
}

type auditKey struct{}

// Audit adds validated values to the audit line of a write whose path does not name its subject.
func Audit(ctx context.Context, attrs ...slog.Attr) {
	if details, ok := ctx.Value(auditKey{}).(*[]slog.Attr); ok {
		*details = append(*details, attrs...)
	}
}

// isWrite excludes reports, because the holds and replacements they cause are logged separately.
// Normalize has already turned HEAD into GET.
func isWrite(c *echo.Context) bool {
	return c.Request().Method != http.MethodGet && c.Path() != request.ReportPath
}

// logLevel keeps successful polling out of the default log.
func logLevel(c *echo.Context) slog.Level {
	switch status := response.Of(c).Status; {
	case status == http.StatusServiceUnavailable:
		return slog.LevelWarn
	case status >= http.StatusInternalServerError:
		return slog.LevelError
	case status < http.StatusBadRequest && !isWrite(c):
		return slog.LevelDebug
	default:
		return slog.LevelInfo
	}
}

func requestAttrs(c *echo.Context, duration time.Duration) []slog.Attr {
	attrs := append(routeAttrs(c), slog.Int("status", response.Of(c).Status), slog.Duration("duration", duration))
	attrs = append(attrs, proxyAttrs(c)...)
	p, cause := problem.Recorded(c)
	if p != nil {
		attrs = append(attrs, slog.String("problem", p.Kind.Name))
		if p.Field != "" {
			attrs = append(attrs, slog.String("field", plaintext.TruncateRunes(p.Field, problem.MaxFieldRunes)))
		}
	}
	if cause != nil {
		attrs = append(attrs, slog.String("error", cause.Error()))
	}
	return attrs
}

func auditAttrs(c *echo.Context) []slog.Attr {
	who := "nobody"
	if grant := auth.Identity(c); grant != nil {
		who = grant.Name
	}
	attrs := slices.Concat([]slog.Attr{slog.String("who", who)}, routeAttrs(c), proxyAttrs(c))
	attrs = append(attrs, slog.Int("status", response.Of(c).Status))
	if p, _ := problem.Recorded(c); p != nil {
		attrs = append(attrs, slog.String("problem", p.Kind.Name))
	}
	return attrs
}

func routeAttrs(c *echo.Context) []slog.Attr {
	method := plaintext.TruncateRunes(c.Request().Method, problem.MaxValueRunes)
	return []slog.Attr{slog.String("method", method), slog.String("route", c.Path())}
}

// proxyAttrs returns the namespace and name in the path. An invalid one is omitted, because
// it could be a misplaced secret.
func proxyAttrs(c *echo.Context) (attrs []slog.Attr) {
	for _, param := range []string{"namespace", "name"} {
		if value := c.Param(param); v1.IsName(value) {
			attrs = append(attrs, slog.String(param, value))
		}
	}
	return attrs
}
