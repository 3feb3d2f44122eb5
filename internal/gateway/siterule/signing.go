package siterule

import (
	"cmp"
	"slices"

	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
)

// Signs reports whether any rule has sign.
func (rs Rules) Signs() bool {
	for _, r := range rs {
		if r.Sign {
			return true
		}
	}
	return false
}

func (e entry) checkSigning() error {
	if v := e.source.Get("sign"); v.Exists() && e.Sign == nil {
		return v.Errorf("is empty; write true to sign the requests to the site, or false")
	}
	forms := []botauth.Form{botauth.FormString, botauth.FormDictionary, botauth.FormDictionaryURL}
	if v := e.source.Get("signatureAgent"); v.Exists() && !slices.Contains(forms, e.SignatureAgent) {
		return v.Invalid("is unknown; use string, dictionary or dictionary-url")
	}
	return nil
}

// setSigning sets the fields for signatures that e has in r.
func (e entry) setSigning(r *Rule) {
	r.Sign = *cmp.Or(e.Sign, &r.Sign)
	r.SignatureAgent = cmp.Or(e.SignatureAgent, r.SignatureAgent)
}
