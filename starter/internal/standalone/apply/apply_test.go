package apply

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// flakyFleet returns errs one by one before Apply succeeds.
type flakyFleet struct {
	applied []string
	errs    []error
}

func (f *flakyFleet) Apply(_ context.Context, p v1.Proxy, _ fleet.Request) (v1.Proxy, bool, error) {
	if len(f.errs) > 0 {
		err := f.errs[0]
		f.errs = f.errs[1:]
		return v1.Proxy{}, false, err
	}
	f.applied = append(f.applied, p.Metadata.Namespace+"/"+p.Metadata.Name)
	return p, true, nil
}

func TestApplyObject_RetriesUntilAvailable(t *testing.T) {
	t.Parallel()
	f := &flakyFleet{errs: []error{
		fmt.Errorf("%w: no worker", fleet.ErrUnavailable),
		&fleet.ConflictError{Field: "metadata.name", Problem: "is being deleted"},
	}}
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: "sample-a"}}
	require.NoError(t, applyObject(t.Context(), f.Apply, p))
	require.Equal(t, []string{"default/sample-a"}, f.applied)
}

func TestApplyObject_DoesNotRetryInvalidSpec(t *testing.T) {
	t.Parallel()
	invalid := &v1.FieldError{Field: "spec.port", Value: "0", Problem: "is out of range; use 1 to 65535"}
	f := &flakyFleet{errs: []error{invalid, nil}}
	require.ErrorIs(t, applyObject(t.Context(), f.Apply, v1.Proxy{}), invalid)
	require.Len(t, f.errs, 1)
}
