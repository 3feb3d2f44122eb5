package drift

import (
	"bytes"
	"fmt"
	"path"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// secret is a secret that instances are created from.
type secret struct {
	ref  v1.SecretRef
	kind secretKind
}

type secretKind int

const (
	kindUserData secretKind = iota
	kindLogin
	kindCertificate
)

func (s secret) name() string { return path.Join(s.ref.Namespace, s.ref.Name, s.ref.Key) }

func (e Expected) secrets() (all []secret) {
	if e.SecretRef != nil {
		all = append(all, secret{*e.SecretRef, kindUserData})
	}
	if e.AuthRef != nil {
		all = append(all, secret{*e.AuthRef, kindLogin})
	}
	if e.TLS != nil {
		all = append(all, secret{*e.TLS, kindCertificate})
	}
	return all
}

// madeWith reports whether the instance was created from that version of s.
func (e Expected) madeWith(s secret, digest string) bool {
	switch s.kind {
	case kindLogin:
		return digest == e.LoginDigest
	case kindCertificate:
		return digest == e.Certificate
	default:
		return e.MatchesDigest(digest)
	}
}

// secretVersion identifies the content of a secret. It is zero for one that is unreadable or
// unusable.
type secretVersion struct {
	digest string
	empty  bool
}

// secretVersions holds one reading of each secret.
type secretVersions map[secret]secretVersion

func (a *Activities) readSecrets(proxies []Expected) secretVersions {
	versions := secretVersions{}
	for _, e := range proxies {
		for _, s := range e.secrets() {
			if _, read := versions[s]; !read {
				versions[s] = a.readSecret(s)
			}
		}
	}
	return versions
}

func (a *Activities) readSecret(s secret) secretVersion {
	store := instance.Secrets(a.Instances)
	if s.kind == kindCertificate {
		certificate, _ := store.Certificate(s.ref) // zero after an error
		return secretVersion{digest: certificate.SHA256}
	}
	if s.kind == kindLogin {
		_, digest, _ := store.InstanceLogin(a.Instances.Installation, s.ref) // empty after an error
		return secretVersion{digest: digest}
	}
	content, err := store.Read(s.ref)
	if err != nil {
		return secretVersion{}
	}
	return secretVersion{digest: v1.Digest(content), empty: len(bytes.TrimSpace(content)) == 0}
}

// changed returns the first secret that has changed since e's instance was created.
func (v secretVersions) changed(e Expected) (secret, bool) {
	for _, s := range e.secrets() {
		if digest := v[s].digest; digest != "" && !e.madeWith(s, digest) {
			return s, true
		}
	}
	return secret{}, false
}

func (v secretVersions) outdated(e Expected) bool {
	_, changed := v.changed(e)
	return changed
}

// problem returns why no new instance could be created from e's secrets, or "".
func (v secretVersions) problem(e Expected) string {
	for _, s := range e.secrets() {
		switch version := v[s]; {
		case version.digest == "" && s.kind == kindCertificate:
			return fmt.Sprintf("secret %s is unreadable, or holds no valid certificate; restore or replace it", s.name())
		case version.digest == "":
			return fmt.Sprintf("secret %s is unreadable or malformed; restore its content", s.name())
		case version.empty && !e.madeWith(s, version.digest):
			return "the secret is empty; restore its content"
		}
	}
	return ""
}
