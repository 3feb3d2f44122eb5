package v1

import "time"

// GatewayRequestList holds the latest requests of the gateways' clients, oldest first.
type GatewayRequestList struct {
	Items []GatewayRequest `json:"items"`
	// Cursor, given as the parameter "after", selects the requests that follow this list.
	Cursor string `json:"cursor"`
	// Missed is true if requests that followed "after" may have been dropped before this list was made.
	Missed bool `json:"missed,omitempty"`
	// Since is when the gateway started, which keeps no earlier request. Of several gateways, it is the latest start.
	Since time.Time `json:"since,omitzero"`
	// Token is set if the list has only the requests of this token.
	Token string `json:"token,omitempty"`
	// Gateways are those that were asked. Items leaves out each one that has an Error.
	Gateways []Gateway `json:"gateways,omitempty"`
}

// GatewayRequest is what became of a client's request or tunnel. It has no path, query or header.
type GatewayRequest struct {
	At    time.Time `json:"at"`              // when it arrived
	Token string    `json:"token,omitempty"` // the name of the client's token
	Host  string    `json:"host,omitempty"`
	// Tunnel is true for CONNECT and SOCKS5, whose Status says only whether the tunnel opened.
	Tunnel bool `json:"tunnel,omitempty"`
	// Status is what the client got, from the site or from the gateway. It is 0 if the client left first.
	Status int  `json:"status,omitempty"`
	Failed bool `json:"failed"`
	// Error is why the gateway answered in place of the site.
	Error string `json:"error,omitempty"`
	// Rule is set if a rule refused the request. Failed is then true, and Error names the rule in words.
	Rule Rule `json:"rule,omitempty"`
	// Attempts are the exits that were tried, in order.
	Attempts []Attempt `json:"attempts"`
	// WaitSeconds is the time spent waiting for a limit, a pause or a Pool.
	WaitSeconds float64 `json:"waitSeconds"`
	// Seconds is the time until the response began or the tunnel opened, including the wait.
	Seconds float64 `json:"seconds"`
	// Gateway is the Name of the gateway that took the request, if there are several.
	Gateway string `json:"gateway,omitempty"`
}

// Attempt is one try of a GatewayRequest through an exit.
type Attempt struct {
	Exit  string `json:"exit"`            // an egress IP, or a list entry's ID
	Proxy string `json:"proxy,omitempty"` // namespace/name, for an exit of the fleet
	Error string `json:"error,omitempty"` // why it failed, in a short phrase
}
