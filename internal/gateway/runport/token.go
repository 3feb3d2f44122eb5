package runport

import (
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/internal/access"
)

// FindToken returns the grant of the token that a run names. tokens may be nil. An unknown name is not quoted, because
// it may be the token itself.
func FindToken(tokens *access.File, name string) (*access.Grant, error) {
	var grant *access.Grant
	if tokens != nil {
		grant = tokens.Named(name)
	}
	if grant == nil {
		return nil, errors.New("--token names no token, or one that has been deleted; " +
			`give a name from "egressfleet token list", not the token itself`)
	}
	if !grant.May(access.ScopeGateway) {
		return nil, fmt.Errorf("--token: token %s lacks the scope gateway; add it in the tokens file", grant.Name)
	}
	return grant, nil
}
