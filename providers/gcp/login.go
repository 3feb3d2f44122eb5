package gcp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/user"
	"path/filepath"

	"cloud.google.com/go/auth"
	"cloud.google.com/go/auth/credentials"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// This file finds the login that gcloud has stored, and explains why credentials have got no token.

const loginCommand = "gcloud auth application-default login"

// gcloudFile returns the path at which Google's library looks for the result of loginCommand.
func gcloudFile() string {
	home := os.Getenv("HOME") //nolint:forbidigo // Google's library reads it
	if home == "" {
		if account, err := user.Current(); err == nil {
			home = account.HomeDir
		}
	}
	return filepath.Join(home, ".config", "gcloud", "application_default_credentials.json")
}

// defaultFile returns the file of the application default credentials, or "" if there is none that can be read twice.
// Google's library does not say which file it has used. https://google.aip.dev/auth/4110
func defaultFile() string {
	path := os.Getenv("GOOGLE_APPLICATION_CREDENTIALS") //nolint:forbidigo // Google's library reads it
	if path == "" {
		path = gcloudFile()
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { //nolint:gosec // the operator names it
		return ""
	}
	return path
}

// renewalCommand returns the command that renews a person's login, or "" for a machine's credentials.
func renewalCommand(creds *auth.Credentials) string {
	var file struct {
		Type   credentials.CredType `json:"type"`
		Source struct {
			Type credentials.CredType `json:"type"`
		} `json:"source_credentials"`
	}
	_ = json.Unmarshal(creds.JSON(), &file) // those of the metadata server have no JSON
	switch credentials.AuthorizedUser {
	case file.Type:
		return loginCommand
	case file.Source.Type:
		return loginCommand + " --impersonate-service-account ACCOUNT"
	default:
		return ""
	}
}

// tokenError describes a failed token request. It omits the response body, which may echo secrets.
//
// Even an expired login is Transient, so that a fleet's deletion goes on once the user has logged in again.
func (t *tokenSource) tokenError(ctx context.Context, creds *auth.Credentials, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	answer, hasAnswer := errors.AsType[*auth.Error](err)
	if !hasAnswer || answer.Response == nil {
		if _, isNetworkError := errors.AsType[*url.Error](err); isNetworkError {
			return noToken(providers.ReasonUnreachable, "the token server is unreachable")
		}
		return noToken(providers.ReasonUnauthorized, "the token server is unreachable or rejected the request")
	}

	status := answer.Response.StatusCode
	code := tokenReason(answer.Body)
	command := renewalCommand(creds)
	if code == "invalid_grant" && command != "" {
		return t.expiredLogin(command)
	}
	reason := providers.ReasonUnauthorized
	if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		reason = providers.ReasonAPIError
	}
	return noToken(reason, fmt.Sprintf("the token server returned %d %s", status, code))
}

func noToken(reason, cause string) error {
	return &credentialError{providerkit.Transientf("no access token: %s", cause), reason}
}

func (t *tokenSource) expiredLogin(command string) error {
	fix := fmt.Sprintf("run %q", command)
	if file := cmp.Or(t.file, defaultFile()); file != "" && file != gcloudFile() {
		fix += fmt.Sprintf(", and copy the file that it writes to %q", file)
	}
	err := providerkit.Transientf("the Google login has expired or was revoked; %s", fix)
	return &credentialError{err, providers.ReasonUnauthorized}
}

// tokenReason returns the OAuth error code in body, such as invalid_grant.
func tokenReason(body []byte) string {
	var resp struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(body, &resp) != nil || !oauthCodeRE.MatchString(resp.Error) {
		return "without a reason"
	}
	return resp.Error
}
