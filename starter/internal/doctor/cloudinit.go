package doctor

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// User-data is a program, so these checks fail only on the Squid configuration that init writes.
// About anything else they say that they cannot tell.

const (
	squidLoginFile = "path: /etc/squid/login"
	tryCreate      = `"egressfleet doctor --create" tests it`
)

var (
	squidPort      = regexp.MustCompile(`(?m)^\s*(https?)_port\s+(?:\S*:)?(\d+)`)
	pemCertificate = regexp.MustCompile(`(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----`)
	lineIndent     = regexp.MustCompile(`(?m)^[ \t]+`)
	encodedFile    = regexp.MustCompile(`(?m)^[\s-]*encoding:`)
)

// checkCloudInit compares the user-data with what the backend can deliver, and with the spec's port,
// login and certificate.
func (d *Doctor) checkCloudInit(u *use, b *backend) []providers.Finding {
	if err := cmp.Or(userdata.CheckFor(b.provider, u.userData), userdata.CheckYAML(u.userData)); err != nil {
		source := "spec.cloudInit in " + folder.PoolFile
		if ref := u.spec.CloudInit.SecretRef; ref != nil {
			source = d.secretPath(*ref)
		}
		return []providers.Finding{failed("cloud-init", err.Error(), "edit "+source)}
	}

	text := string(u.userData)
	if text == "" {
		return []providers.Finding{warning("cloud-init", "there is none, so the image must run the proxy and set its login",
			"set spec.cloudInit; "+tryCreate)}
	}

	findings := []providers.Finding{checkListener(text, u.spec.Port, u.spec.TLS != nil)}
	if u.spec.AuthRef != nil {
		findings = append(findings, checkLogin(text, u.login.User+":"+u.login.Password, d.secretPath(*u.spec.AuthRef)))
	}
	if u.credentials.IsZero() && strings.Contains(text, squidLoginFile) {
		findings = append(findings, failed("cloud-init", "Squid requires a login, but the spec has none",
			"set spec.authRef to the secret with that login"))
	}
	if u.spec.TLS != nil && !hasFailed(findings[0]) {
		findings = append(findings, checkCertificate(text, u.certificate.SHA256, d.secretPath(*u.spec.TLS)))
	}

	findings = slices.DeleteFunc(findings, func(f providers.Finding) bool { return f.Result == providers.FindingOK })
	if len(findings) == 0 {
		return []providers.Finding{diagnosis.Pass("cloud-init", "it matches the spec")}
	}
	return findings
}

func checkListener(userData string, port int, wantTLS bool) providers.Finding {
	listeners := squidPort.FindAllStringSubmatch(userData, -1)
	at := slices.IndexFunc(listeners, func(l []string) bool { return l[2] == strconv.Itoa(port) })
	switch {
	case len(listeners) == 0:
		return unknown("cloud-init", "it does not show on which port the proxy listens", tryCreate)
	case at < 0:
		return failed("cloud-init", fmt.Sprintf("Squid listens on port %s, but spec.port is %d", listeners[0][2], port),
			"use the same port in both")
	case wantTLS && listeners[at][1] == "http":
		return failed("cloud-init", "spec.tls is set, but Squid does not serve TLS", `follow "egressfleet help tls"`)
	case !wantTLS && listeners[at][1] == "https":
		return failed("cloud-init", "Squid serves only TLS, but spec.tls is not set",
			"set spec.tls to the secret with its certificate")
	}
	return diagnosis.Pass("cloud-init", "")
}

func checkLogin(userData, login, path string) providers.Finding {
	for line := range strings.Lines(userData) {
		if strings.TrimSpace(line) == strings.TrimSpace(login) {
			return diagnosis.Pass("cloud-init", "")
		}
	}
	if strings.Contains(userData, squidLoginFile) && !strings.Contains(userData, login+`"`) &&
		!encodedFile.MatchString(userData) {
		return failed("cloud-init", "it sets another login than spec.authRef", "copy the login from "+path+" into it")
	}
	return unknown("cloud-init", "it does not show whether the proxy requires the login of spec.authRef", tryCreate)
}

func checkCertificate(userData, sha256, path string) providers.Finding {
	others := 0
	for _, text := range pemCertificate.FindAllString(lineIndent.ReplaceAllString(userData, ""), -1) {
		if block, _ := pem.Decode([]byte(text)); block == nil {
			continue // in a quoted string, for example
		}
		if c, err := certpin.Parse([]byte(text), time.Now()); err == nil && c.SHA256 == sha256 {
			return diagnosis.Pass("cloud-init", "")
		}
		others++
	}
	if others > 0 && squidPort.MatchString(userData) && !encodedFile.MatchString(userData) {
		return failed("cloud-init", "it holds another certificate than spec.tls",
			"use the cloud-init that was written with "+path+`, or run "egressfleet certificate create"`)
	}
	return unknown("cloud-init", "it does not show whether the proxy serves the certificate of spec.tls", tryCreate)
}
