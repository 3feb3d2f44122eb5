package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/api/client"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const maxResponseBytes = 16 << 20 // a full list of bans with long names

// apiOptions configures access to the HTTP API. Commands use it only for state that is local to
// a worker process, and to lift bans and pauses; everything else comes from Temporal.
type apiOptions struct {
	addr      string // host:port or URL; empty means this machine
	tokenFile string
	scope     access.Scope // that the command needs; empty means read

	// newClient sets these.
	isImplied    bool   // neither --api nor the working directory itself has given addr
	isOfFolder   bool   // a folder has given addr
	installation string // of that folder
}

func (a *apiOptions) neededScope() string { return string(cmp.Or(a.scope, access.ScopeRead)) }

// addFlags defines no flag for the token itself, because other users can read process arguments.
func (a *apiOptions) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&a.addr, "api", "", "host:port or https://host:port of the API (default: local "+config.EnvAPIPort+")")
	flags.StringVar(&a.tokenFile, "api-token-file", "", "file with a token of scope "+a.neededScope()+" (overrides "+
		config.EnvAPIToken+")")
}

// newClient returns a client that sends the token, if there is one. It does not connect.
func (a *apiOptions) newClient() (*client.Client, error) {
	if err := a.useFolder(); err != nil {
		return nil, err
	}
	port, err := env.Port(os.Getenv, config.EnvAPIPort, env.DefaultAPIPort)
	if err != nil {
		return nil, err
	}
	a.addr = cmp.Or(a.addr, net.JoinHostPort(env.Loopback, strconv.Itoa(port)))
	base, err := parseBaseURL(a.addr)
	if err != nil {
		return nil, err
	}
	token, err := readToken(a.tokenFile, os.Getenv)
	if err != nil {
		return nil, err
	}

	var options []client.ClientOption
	if a.isOfFolder {
		options = append(options, client.WithHTTPClient(ownerOnlyClient()))
	}
	if token != "" {
		options = append(options, client.WithToken(token))
	}
	return client.NewClient(base, options...)
}

// ownerOnlyClient returns a client that does not send a folder's token to another user who has taken its API's port.
func ownerOnlyClient() *http.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return peer.DialOwn(ctx, address) }
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

// useFolder defaults to the API and the token of the fleet folder at or above the working directory, and enters that.
// The token is never sent to an API that the user names. A clone has no token, so another folder's API refuses it.
func (a *apiOptions) useFolder() error {
	if a.addr != "" {
		return nil
	}
	a.isImplied = true
	candidates := candidateFolders(nil)
	if len(candidates) == 0 || !candidates[0].HasOwnTemporal() {
		return nil
	}
	found := candidates[0]
	if !found.IsWorkingDir && namesOtherPort(config.EnvAPIPort, found.LastRun().API) {
		return nil
	}

	if a.tokenFile != "" && !found.IsWorkingDir {
		err := limitfile.CheckName(a.tokenFile)
		if err == nil {
			a.tokenFile, err = fleetdir.Anchor(a.tokenFile)
		}
		if err != nil {
			return usagef("--api-token-file: %w", err)
		}
	}
	running, err := enterRunning(found)
	if err != nil {
		return err
	}
	a.addr = running.API
	a.isOfFolder = true
	a.installation = running.Installation
	a.isImplied = !found.IsWorkingDir
	if _, err := os.Stat(folder.TokenFile); err == nil && a.tokenFile == "" && os.Getenv(config.EnvAPIToken) == "" {
		a.tokenFile = folder.TokenFile
	}
	return nil
}

// nameChangedAPI says which fleet a command has changed through the API, unless the user has named it or stands in its
// folder. The API does not tell its installation.
func (a *app) nameChangedAPI(api apiOptions) {
	switch {
	case !api.isImplied:
	case api.installation != "":
		a.warn("acting on the installation %s", api.installation)
	default:
		a.warn("acting on the fleet whose API is at %s", api.addr)
	}
}

// parseBaseURL parses the value of --api.
func parseBaseURL(addr string) (string, error) {
	base := addr
	if !strings.Contains(addr, "://") {
		base = "http://" + addr
	}
	u, err := url.Parse(base)
	if err != nil || u.Host == "" || u.Path != "" || u.RawQuery != "" || u.User != nil ||
		u.Scheme != "http" && u.Scheme != "https" {
		return "", usagef("--api: %q is neither host:port nor https://host:port", addr)
	}
	return base, nil
}

// readToken returns the token from the file or the environment, or "". Errors never include the
// token.
func readToken(file string, getenv func(string) string) (string, error) {
	token, from := getenv(config.EnvAPIToken), config.EnvAPIToken
	if err := limitfile.CheckName(file); err != nil {
		return "", usagef("--api-token-file: %w", err)
	}
	if file != "" {
		text, err := limitfile.Read(file, limitfile.MaxToken)
		if err != nil {
			return "", usagef("--api-token-file: %w", err)
		}
		token = strings.TrimSpace(string(plaintext.Decode(text)))
		from = "--api-token-file: " + file
		if token == "" {
			return "", usagef("%s is empty", from)
		}
	}
	if strings.ContainsAny(token, " \t") || !httpguts.ValidHeaderFieldValue(token) {
		return "", usagef("%s contains spaces or control characters", from)
	}
	return token, nil
}

func (a *apiOptions) unreachable(err error) error {
	const fix = `start the fleet with "egressfleet up" and run this in its folder, or name another API with --api`
	return codedError{fmt.Errorf("the API at %s cannot be reached (%w); %s", a.addr, err, fix), exitUnavailable}
}

// passingError is a failure that a restart of the API causes, such as a response that is cut short, or the 502 of a
// load balancer. A command that polls outlasts it. For the others, its exit code has always been exitFailure.
type passingError struct{ error }

func (e passingError) Unwrap() error { return e.error }

// isMissingRoute tells a route that the server lacks from a thing that the route did not find.
func isMissingRoute(p *client.Problem) bool {
	return strings.HasSuffix(p.Type, ":no-such-route") || p.Status == http.StatusMethodNotAllowed
}

// decodeResponse decodes a 200 response into result, and turns any other status into an error.
func (a *apiOptions) decodeResponse(res *http.Response, result any) error {
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes+1))
	if err != nil {
		return passingError{fmt.Errorf("the API at %s: %w", a.addr, err)}
	}
	if len(body) > maxResponseBytes {
		return fmt.Errorf("the API at %s sent more than the limit of %d MiB; check the address", a.addr, maxResponseBytes>>20)
	}
	if res.StatusCode == http.StatusOK {
		return json.Unmarshal(body, result)
	}

	err = fmt.Errorf("the API at %s returned %s: %w", a.addr, res.Status, client.ProblemOf(res.StatusCode, body))
	problem, isProblem := errors.AsType[*client.Problem](err)
	if isProblem {
		err = fmt.Errorf("the API at %s returned %s: %s", a.addr, res.Status, problem.Detail)
	}

	switch res.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		err = fmt.Errorf("%w; set %s or --api-token-file to a token with the %s scope",
			err, config.EnvAPIToken, a.neededScope())
		if _, isFolder, _ := fleetdir.Current(); !isFolder {
			return fmt.Errorf(`%w, or, for a fleet of "egressfleet up", run this command in its folder`, err)
		}
		return err
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return codedError{err, exitUnavailable}
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return passingError{err}
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		if isProblem && !isMissingRoute(problem) {
			return err
		}
		return fmt.Errorf("%w; if that is the API, it is too old for this command, so upgrade egressfleet-worker", err)
	default:
		return err
	}
}
