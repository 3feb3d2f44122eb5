package page

import (
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// standIns are valid values for the inputs that must not be left empty. An empty maxUnavailable means 0, which would
// put a maxSurge of 0 at fault.
var standIns = map[string]string{
	"name": "pool", "namespace": "default", "replicas": "1", "provider": "provider", "port": "3128", "maxUnavailable": "1",
}

// PoolMistakes returns the error of each input of a submitted PoolForm that check refuses.
//
// Like all validation of the API, check stops at its first error. So the input that it blames gets a valid value, and
// check is asked again, until it is satisfied.
func PoolMistakes(form url.Values, check func(v1.Pool) error) (errs []error) {
	inputs := slices.Concat(commonPoolInputs(nil), secretPoolInputs(), morePoolInputs())
	corrected := url.Values{}
	maps.Copy(corrected, form)
	isCorrected := map[string]bool{}
	for {
		pool, _ := ParsePool(corrected) // the caller has these errors from the form itself
		err := check(pool)
		if err == nil {
			return errs
		}

		mistake, isAboutField := errors.AsType[*v1.FieldError](err)
		if !isAboutField {
			return append(errs, err)
		}
		i := slices.IndexFunc(inputs, func(in Input) bool { return in.sets(mistake.Field) })
		if i < 0 || isCorrected[inputs[i].ID] {
			return append(errs, err)
		}

		// A secret must be in the Pool's namespace, which the stand-in is not.
		followsFromStandIn := isCorrected["namespace"] && strings.HasSuffix(mistake.Field, ".namespace")
		if !followsFromStandIn {
			errs = append(errs, err)
		}
		id := inputs[i].ID
		corrected.Set(id, standIns[id])
		isCorrected[id] = true
	}
}
