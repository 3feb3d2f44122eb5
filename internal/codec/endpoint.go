package codec

import (
	"log/slog"
	"mime"
	"net/http"
	"slices"

	"github.com/rs/cors"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

const (
	// PathPrefix is the path of the codec server.
	PathPrefix = "/codec"
	// maxRequestBytes allows a few base64-encoded payloads of 2 MiB.
	maxRequestBytes = 8 << 20
)

// EndpointOptions configures access to the codec server.
type EndpointOptions struct {
	// TokensFile holds the SHA-256 of every allowed token; required.
	TokensFile string
	// Origins lists the Web UI origins allowed by CORS, such as https://ui.example.
	Origins []string
	// Memory, if it knows TokensFile, lets the endpoint start although that is unusable.
	Memory reload.Memory
	Logger *slog.Logger // nil discards
}

// Endpoint returns the codec server for Temporal's Web UI and CLI: /codec/encode, /codec/decode,
// and /codec/login, which exchanges a token for a cookie. A token is required even on loopback,
// which any website can reach through the user's browser. Endpoint fails if the tokens file or
// an origin is invalid.
func (r *Ring) Endpoint(o EndpointOptions) (http.Handler, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	auth := tokenFile{file: o.TokensFile, log: o.Logger}
	_, hasWorked := o.Memory.Find(tokensName, o.TokensFile)
	if _, err := auth.read(); err != nil && !hasWorked {
		return nil, err
	}
	// Prevent other sites from using the cookie.
	csrf := http.NewCrossOriginProtection()
	for _, origin := range o.Origins {
		if err := csrf.AddTrustedOrigin(origin); err != nil {
			return nil, err
		}
	}
	payloads := auth.require(jsonOnly(http.MaxBytesHandler(converter.NewPayloadCodecHTTPHandler(r), maxRequestBytes)))
	routes := http.NewServeMux()
	routes.Handle("POST "+PathPrefix+"/encode", payloads)
	routes.Handle("POST "+PathPrefix+"/decode", payloads)
	routes.HandleFunc("GET "+loginPath, showLogin)
	routes.HandleFunc("POST "+loginPath, auth.login)
	return allowOrigins(o.Origins).Handler(csrf.Handler(routes)), nil
}

// allowOrigins handles CORS. It uses a function, because rs/cors treats an empty list as "allow
// all".
func allowOrigins(origins []string) *cors.Cors {
	return cors.New(cors.Options{
		AllowOriginFunc:  func(origin string) bool { return slices.Contains(origins, origin) },
		AllowedMethods:   []string{http.MethodPost},
		AllowedHeaders:   []string{"Authorization", "Content-Type", "X-Namespace"},
		AllowCredentials: true,
	})
}

// jsonOnly rejects the content types that cross-site forms can send without a preflight.
func jsonOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
		if err != nil || kind != "application/json" {
			http.Error(w, "Content-Type is not application/json", http.StatusUnsupportedMediaType)
			return
		}
		next.ServeHTTP(w, r)
	})
}
