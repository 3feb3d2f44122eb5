package providers_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestAxes_CoverEveryField(t *testing.T) {
	t.Parallel()
	var p providers.Profile
	fields := reflect.ValueOf(&p).Elem()
	var want []string
	for i := range fields.NumField() {
		name := fields.Type().Field(i).Name
		fields.Field(i).SetString(name)
		want = append(want, name)
	}
	var got []string
	names := map[string]bool{}
	for _, axis := range p.Axes() {
		got = append(got, axis.Choice)
		require.False(t, names[axis.Name], "duplicate axis %s", axis.Name)
		names[axis.Name] = true
	}
	// UserData is optional, so that profiles written without it stay complete.
	want = slices.DeleteFunc(want, func(name string) bool { return name == "UserData" })
	require.Equal(t, want, got, "in the contract's order")
	const axes = 19 // contract §4
	require.Len(t, names, axes)
}

func TestAxes_ZeroProfileHasNoChoices(t *testing.T) {
	t.Parallel()
	for _, axis := range (providers.Profile{}).Axes() {
		require.Empty(t, axis.Choice, axis.Name)
		require.NotEmpty(t, axis.Name)
	}
}
