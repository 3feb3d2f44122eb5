package gatewayrole

import (
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
)

const sourcesName = "gateway.sources"

// sourceTokens follows the tokens that gateway.sources names.
type sourceTokens struct {
	sources []config.Source
	tokens  *access.File
}

// openSources refuses an entry that names no usable token, unless the previous process has had that name too. Such an
// entry admits nobody, and is reported.
func openSources(configured []config.Source, deps Deps) (sources []gateway.Source, _ error) {
	names := sourceTokens{sources: configured, tokens: deps.Tokens}
	previous, _ := deps.Files.Previous().Find(sourcesName)
	for _, s := range configured {
		hasWorked := slices.ContainsFunc(previous.Kept, func(name []byte) bool { return string(name) == s.Token })
		if err := names.check(s); err != nil && !hasWorked {
			return nil, err
		}
		sources = append(sources, gateway.Source{Prefix: s.Prefix, Token: s.Token})
	}
	deps.Files.Add(names)
	return sources, nil
}

// check does not quote an unknown name, because it may be the token itself.
func (t sourceTokens) check(s config.Source) error {
	grant := t.tokens.Named(s.Token)
	if grant == nil {
		return fmt.Errorf("gateway.sources: %s names no token in api.tokensFile; use the name of an entry there", s.Prefix)
	}
	if !grant.May(access.ScopeGateway) {
		return fmt.Errorf("gateway.sources: token %q for %s lacks the scope %q; add it in api.tokensFile",
			s.Token, s.Prefix, access.ScopeGateway)
	}
	return nil
}

// State implements reload.File, so that the names are remembered.
func (t sourceTokens) State() reload.State {
	state := reload.State{Name: sourcesName}
	for _, s := range t.sources {
		state.Record.Kept = append(state.Record.Kept, []byte(s.Token))
	}
	return state
}

// Problems implements problems.Source.
func (t sourceTokens) Problems() (found []v1.FleetProblem) {
	for _, s := range t.sources {
		if err := t.check(s); err != nil {
			found = append(found, status.SourceWithoutToken(s.Prefix.String(), err.Error()))
		}
	}
	return found
}
