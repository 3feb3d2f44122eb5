package providererr_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// roundTrip runs fail as an activity and returns the error that a workflow would see.
func roundTrip(t *testing.T, fail func(context.Context) error) error {
	t.Helper()
	_, err := activitytest.Run[any](t, fail)
	require.Error(t, err)
	return err
}

func TestEncode_PreservesClass(t *testing.T) {
	t.Parallel()
	for _, class := range providers.Classes() {
		t.Run(string(class), func(t *testing.T) {
			t.Parallel()
			sent := providers.Wrap(class, providers.OpGet, "x", "loc/a", errors.New("request denied"))
			err := roundTrip(t, func(context.Context) error {
				return providererr.Encode(fmt.Errorf("wrapped: %w", sent))
			})
			require.Equal(t, class, providererr.ClassOf(err))
			require.Contains(t, providererr.Decode(err).Text, "request denied")
			var app *temporal.ApplicationError
			require.ErrorAs(t, err, &app)
			require.Equal(t, class != providers.ErrTransient, app.NonRetryable(), "only Transient is retried by the server")
		})
	}
}

func TestEncode_PreservesReason(t *testing.T) {
	t.Parallel()
	foreign := providers.Wrap(providers.ErrPermanent, providers.OpCreate, "x", "loc/a", &providers.ForeignError{})
	err := roundTrip(t, func(context.Context) error { return providererr.Encode(foreign) })
	require.Equal(t, v1.ReasonForeignInstance, providererr.Decode(err).Reason)
	plain := providers.Wrap(providers.ErrPermanent, providers.OpCreate, "x", "loc/a", errors.New("no"))
	err = roundTrip(t, func(context.Context) error { return providererr.Encode(plain) })
	require.Empty(t, providererr.Decode(err).Reason)

	err = providererr.Encode(providers.Wrap(providers.ErrPermanent, providers.OpDelete, "p", "x/y",
		&providers.LeftBehindError{Place: "host x"}))
	require.Equal(t, v1.ReasonLeftBehind, providererr.Decode(err).Reason)
}

func TestDecode_DefaultsToTransient(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{
		"a panic":       temporal.NewApplicationError("boom", "PanicError"),
		"a plain error": errors.New("plain"),
		"a timeout":     temporal.NewTimeoutError(0, nil),
	} {
		f := providererr.Decode(err)
		require.Equal(t, providers.ErrTransient, f.Class, name)
		require.NotEmpty(t, f.Text, name)
	}
	require.NoError(t, providererr.Encode(nil))
}

func TestEncode_TruncatesLongText(t *testing.T) {
	t.Parallel()
	long := providers.Wrap(providers.ErrPermanent, providers.OpGet, "x", "", errors.New(strings.Repeat("é", 5000)))
	text := providererr.Decode(providererr.Encode(long)).Text
	require.LessOrEqual(t, len(text), 1100)
	require.True(t, strings.HasSuffix(text, "é…"), "truncation must not split a rune")
}

// A retry cannot succeed until the workflow has called Prepare.
func TestEncode_NotPreparedIsNonRetryable(t *testing.T) {
	t.Parallel()
	notPrepared := providers.Wrap(providers.ErrTransient, providers.OpCreate, "x", "loc/a",
		&providers.NotPreparedError{What: "image debian-12 on host-a"})
	err := roundTrip(t, func(context.Context) error { return providererr.Encode(notPrepared) })
	require.Equal(t, providererr.Fault{
		Class: providers.ErrTransient, Reason: v1.ReasonNotPrepared, Text: "image debian-12 on host-a",
	}, providererr.Decode(err))
	var app *temporal.ApplicationError
	require.ErrorAs(t, err, &app)
	require.True(t, app.NonRetryable())
}

// The class makes a Pool fail over at once. The reason keeps the user from being told to raise a quota.
func TestEncode_AnUnlistedProviderHasItsOwnReason(t *testing.T) {
	t.Parallel()
	err := providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, "x", "", providererr.ErrNotListed)
	fault := providererr.Decode(providererr.Encode(err))
	require.Equal(t, providers.ErrQuotaExceeded, fault.Class)
	require.Equal(t, v1.ReasonProviderNotListed, fault.Reason)
	require.NotContains(t, fault.Text, "Quota")
}
