package v1

import "time"

// Signing is what is wrong with the signatures of Web Bot Auth. The zero value means that nothing is.
type Signing struct {
	// DirectoryError says what is wrong with the published key directory, and after "; " the fix.
	DirectoryError string `json:"directoryError,omitempty"`
	// Unverifiable is set if that error keeps sites from verifying requests, or from trusting them.
	Unverifiable bool `json:"unverifiable,omitempty"`
	// Unsigned is the recent traffic that went unsigned although its site's rule has sign, the latest first.
	Unsigned []UnsignedTraffic `json:"unsigned,omitempty"`
}

// UnsignedTraffic is the requests of one token to one host that were not signed for one reason.
type UnsignedTraffic struct {
	Host   string         `json:"host"`
	Token  string         `json:"token"`
	Reason UnsignedReason `json:"reason"`
	LastAt time.Time      `json:"lastAt"`
}

// UnsignedReason is why the gateway has not signed a request. More may be added.
type UnsignedReason string

// The reasons.
const (
	UnsignedTunnel    UnsignedReason = "tunnel"    // the client has not asked for tls-intercept
	UnsignedPlainHTTP UnsignedReason = "plainHTTP" // anybody on the way could repeat the signature
	UnsignedToken     UnsignedReason = "token"     // the token lacks the scope sign
)
