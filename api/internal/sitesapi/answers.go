package sitesapi

import (
	"errors"
	"maps"
	"net/url"

	"github.com/egressfleet/egressfleet/api/internal/peers"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// ownAnswer turns the result of a local method into a list of one answer, or none if the process has no gateway.
// Those methods check the request first, so any other error is the caller's, and no peer need be asked.
func ownAnswer[T any](h *Handler, value T, err error) ([]peers.Answer[T], error) {
	if p, ok := errors.AsType[*problem.Error](err); ok && p.Kind == problem.NoGateway {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []peers.Answer[T]{{Name: h.Name, ID: h.ID, Value: value}}, nil
}

// pathWith leaves out empty parameters, which an older release may not know.
func pathWith(path string, query url.Values) string {
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	return path + "?" + query.Encode()
}

// checkAnswer rejects JSON that is not the expected document. It also rejects the answer of a gateway that applied
// other restrictions than this process would, as one without a tokens file does: it would show other tokens' traffic.
func checkAnswer(wellFormed bool, token, wantToken string) error {
	switch {
	case !wellFormed:
		return peerlist.ErrWrongAnswer
	case token != wantToken:
		return errors.New("it gives the token other permissions; give it the same api.tokensFile as the API")
	default:
		return nil
	}
}

func valuesOf[T any](answers []peers.Answer[T]) []T {
	var values []T
	for _, answer := range answers {
		if answer.Err == nil {
			values = append(values, answer.Value)
		}
	}
	return values
}

func gatewaysOf[T any](answers []peers.Answer[T]) []v1.Gateway {
	gateways := make([]v1.Gateway, len(answers))
	for i, answer := range answers {
		gateways[i] = answer.Gateway()
	}
	return gateways
}
