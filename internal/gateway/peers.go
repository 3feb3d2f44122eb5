package gateway

import (
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// UncountConnection is for peering.Options.OnPeerRequest. Another gateway keeps its connections open, and they must
// neither take a client's place in Limits.MaxConnections nor hold up a drain.
func UncountConnection(req *http.Request) { clientconn.FromContext(req.Context()).Forget() }
