package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

const problemPrefix = "urn:egressfleet:problem:"

// ErrOlderRelease is the error of a gateway that does not know a route or a parameter.
var ErrOlderRelease = errors.New("it runs an older release, which cannot answer this; upgrade it")

// message is a request to every gateway.
type message struct {
	method, path   string
	body           []byte
	withCredential bool
}

// send makes one request on a connection of its own, because a gateway's port closes it after each response.
func (c *Client) send(ctx context.Context, peer peerlist.Peer, m message) (peerlist.Response, error) {
	client := peerlist.NewClient(peer, peerlist.ClientOptions{
		Caller:          "the API",
		CertificateFile: c.CertificateFile,
		Timeout:         askTimeout,
	})
	defer client.Close()
	req, err := client.NewRequest(ctx, m.method, m.path, m.body)
	if err != nil {
		return peerlist.Response{}, err
	}
	req.Close = true
	req.Header.Set(peerHeader, "1")
	if m.withCredential {
		auth.Forward(ctx, req)
	}
	return client.Do(req)
}

// problemOf returns the kind and the detail of a problem document. kind is empty for any other body.
func problemOf(r peerlist.Response) (kind, detail string) {
	var document struct{ Type, Detail string }
	if json.Unmarshal(r.Body, &document) != nil {
		return "", ""
	}
	kind, ok := strings.CutPrefix(document.Type, problemPrefix)
	if !ok {
		return "", ""
	}
	return kind, document.Detail
}

// refusal returns the error of a response with an unexpected status.
func refusal(r peerlist.Response) error {
	kind, detail := problemOf(r)
	switch kind {
	case "":
		return fmt.Errorf("status %d: %w", r.Status, peerlist.ErrWrongAnswer)
	case problem.NoSuchRoute.Name, problem.UnknownField.Name:
		return ErrOlderRelease
	case problem.Unauthenticated.Name:
		return errors.New("it does not accept the token; give it the same api.tokensFile as the API")
	default:
		return peerlist.Printable(fmt.Sprintf("status %d: %s", r.Status, detail))
	}
}
