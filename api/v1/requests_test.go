package v1_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestRequests_Validate(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("é", v1.MaxReason/2)
	for name, c := range map[string]struct {
		request interface{ Validate() error }
		field   string // empty if valid
	}{
		"no reason":                    {v1.Why{}, ""},
		"longest reason":               {v1.Why{Reason: longest}, ""},
		"reason too long":              {v1.Why{Reason: longest + "x"}, "reason"},
		"indefinite hold":              {v1.Hold{Reason: "Bill"}, ""},
		"one-hour hold":                {v1.Hold{For: "1h"}, ""},
		"shortest hold":                {v1.Hold{For: v1.Duration(v1.MinHold.String())}, ""},
		"longest hold":                 {v1.Hold{For: v1.Duration(v1.MaxHold.String())}, ""},
		"hold too long":                {v1.Hold{For: "8760h0m1s"}, "for"},
		"hold too short":               {v1.Hold{For: "999ms"}, "for"},
		"zero hold":                    {v1.Hold{For: "0s"}, "for"},
		"negative hold":                {v1.Hold{For: "-1h"}, "for"},
		"hold without a unit":          {v1.Hold{For: "60"}, "for"},
		"hold reason too long":         {v1.Hold{Reason: longest + "x", For: "1h"}, "reason"},
		"delete without a reason":      {v1.Deletion{}, ""},
		"skipCleanup":                  {v1.Deletion{Reason: "the zone is gone", SkipCleanup: true}, ""},
		"skipCleanup without a reason": {v1.Deletion{SkipCleanup: true}, "reason"},
		"skipCleanup, blank reason":    {v1.Deletion{Reason: " \t", SkipCleanup: true}, "reason"},
		"delete reason too long":       {v1.Deletion{Reason: longest + "x", SkipCleanup: true}, "reason"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := c.request.Validate()
			if c.field == "" {
				require.NoError(t, err)
				return
			}
			var field *v1.FieldError
			require.ErrorAs(t, err, &field)
			require.Equal(t, c.field, field.Field)
		})
	}
}
