package kubernetes

import (
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	maxUserBytes     = 255
	maxPasswordBytes = 72 // bcrypt ignores the rest
)

// loginConf makes Squid require the login. Squid caches a verified login, so one helper is
// enough, but by default it exits if that helper's queue stays overloaded. Starting the helper
// with Squid makes an image without it fail at once.
const loginConf = `auth_param basic program /usr/lib/squid/basic_ncsa_auth ` + configDir + "/" + passwordFile + `
auth_param basic children 1 startup=1 idle=1 queue-size=64 on-persistent-overload=ERR
auth_param basic realm egressfleet
auth_param basic casesensitive on
acl logged_in proxy_auth REQUIRED
http_access deny !logged_in
`

// checkLogin rejects what Squid's password file cannot hold. Errors omit the values.
func checkLogin(l providers.Login) error {
	switch {
	case l.IsZero():
		return nil
	case l.User == "", len(l.User) > maxUserBytes,
		strings.ContainsAny(l.User[:1], "# \t"), strings.ContainsAny(l.User, ":\r\n\x00"):
		return providerkit.Permanentf("spec.authRef: Squid cannot store the user name; use 1 to %d bytes "+
			"without a colon or line break, not starting with # or white space", maxUserBytes)
	case l.Password == "", len(l.Password) > maxPasswordBytes:
		return providerkit.Permanentf("spec.authRef: the password's length is out of range; use 1 to %d bytes",
			maxPasswordBytes)
	}
	return nil
}

// htpasswd renders the password file. It holds only a salted hash, so it can be an annotation,
// and the provider needs no access to Secrets.
func htpasswd(l providers.Login) (string, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(l.Password), bcrypt.DefaultCost)
	if err != nil {
		return "", providerkit.Permanentf("spec.authRef: hashing the password: %w", err)
	}
	return l.User + ":" + string(hash) + "\n", nil
}
