package activities_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// roundTrip runs fail as an activity and returns the error that a workflow would see.
func roundTrip(t *testing.T, fail func(context.Context) error) error {
	t.Helper()
	env := new(sdktest.WorkflowTestSuite).NewTestActivityEnvironment()
	env.RegisterActivity(fail)
	_, err := env.ExecuteActivity(fail)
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
				return activities.ToApplicationError(fmt.Errorf("wrapped: %w", sent))
			})
			require.Equal(t, class, activities.ErrorClass(err))
			require.Contains(t, activities.FaultOf(err).Text, "request denied")
			var app *temporal.ApplicationError
			require.ErrorAs(t, err, &app)
			require.Equal(t, class != providers.ErrTransient, app.NonRetryable(), "only Transient is retried by the server")
		})
	}
}

func TestEncode_PreservesReason(t *testing.T) {
	t.Parallel()
	foreign := providers.Wrap(providers.ErrPermanent, providers.OpCreate, "x", "loc/a", &providers.ForeignError{})
	err := roundTrip(t, func(context.Context) error { return activities.ToApplicationError(foreign) })
	require.Equal(t, v1.ReasonForeignInstance, activities.FaultOf(err).Reason)
	plain := providers.Wrap(providers.ErrPermanent, providers.OpCreate, "x", "loc/a", errors.New("no"))
	err = roundTrip(t, func(context.Context) error { return activities.ToApplicationError(plain) })
	require.Empty(t, activities.FaultOf(err).Reason)

	err = activities.ToApplicationError(providers.Wrap(providers.ErrPermanent, providers.OpDelete, "p", "x/y",
		&providers.LeftBehindError{Place: "host x"}))
	require.Equal(t, v1.ReasonLeftBehind, activities.FaultOf(err).Reason)
}

func TestDecode_DefaultsToTransient(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{
		"a panic":       temporal.NewApplicationError("boom", "PanicError"),
		"a plain error": errors.New("plain"),
		"a timeout":     temporal.NewTimeoutError(0, nil),
	} {
		f := activities.FaultOf(err)
		require.Equal(t, providers.ErrTransient, f.Class, name)
		require.NotEmpty(t, f.Text, name)
	}
	require.NoError(t, activities.ToApplicationError(nil))
}

func TestEncode_TruncatesLongText(t *testing.T) {
	t.Parallel()
	long := providers.Wrap(providers.ErrPermanent, providers.OpGet, "x", "", errors.New(strings.Repeat("é", 5000)))
	text := activities.FaultOf(activities.ToApplicationError(long)).Text
	require.LessOrEqual(t, len(text), 1100)
	require.True(t, strings.HasSuffix(text, "é…"), "truncation must not split a rune")
}

// A retry cannot succeed until the workflow has called Prepare.
func TestEncode_NotPreparedIsNonRetryable(t *testing.T) {
	t.Parallel()
	notPrepared := providers.Wrap(providers.ErrTransient, providers.OpCreate, "x", "loc/a",
		&providers.NotPreparedError{What: "image debian-12 on host-a"})
	err := roundTrip(t, func(context.Context) error { return activities.ToApplicationError(notPrepared) })
	require.Equal(t, activities.Fault{
		Class: providers.ErrTransient, Reason: v1.ReasonNotPrepared, Text: "image debian-12 on host-a",
	}, activities.FaultOf(err))
	var app *temporal.ApplicationError
	require.ErrorAs(t, err, &app)
	require.True(t, app.NonRetryable())
}
