package kubernetes

import (
	"golang.org/x/crypto/bcrypt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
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
	if err := l.Validate(); err != nil {
		return providerkit.Permanentf("spec.authRef: %w", err)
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
