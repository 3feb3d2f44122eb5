// Package basicauth holds the logins of clients and of upstream proxies.
package basicauth

import (
	"encoding/base64"
	"strings"
)

// Login is a user name and password. The zero value is no login.
type Login struct{ User, Password string }

// Parse returns the login in a Proxy-Authorization header, if there is one (RFC 7617).
func Parse(header string) Login {
	scheme, encoded, _ := strings.Cut(header, " ")
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || !strings.EqualFold(scheme, "Basic") {
		return Login{}
	}
	user, password, _ := strings.Cut(string(decoded), ":")
	return Login{user, password}
}

// Header returns l as the value of a Proxy-Authorization header.
func (l Login) Header() string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(l.User+":"+l.Password))
}
