package v1

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// IntOrPercent is a count such as 3, or a percentage such as "25%". In JSON a count is a number.
type IntOrPercent string

// MarshalJSON writes a count as a number, and anything else as a string.
func (v IntOrPercent) MarshalJSON() ([]byte, error) {
	if n, err := strconv.Atoi(string(v)); err == nil {
		return json.Marshal(n)
	}
	return json.Marshal(string(v))
}

// UnmarshalJSON accepts any value, so that validation can name the field.
func (v *IntOrPercent) UnmarshalJSON(raw []byte) error {
	text := string(*v)
	if json.Unmarshal(raw, &text) != nil {
		text = string(raw)
	}
	*v = IntOrPercent(text)
	return nil
}

func (v IntOrPercent) parse() (n int, percent bool, err error) {
	digits, percent := strings.CutSuffix(string(v), "%")
	n, err = strconv.Atoi(digits)
	return n, percent, err
}

// of returns the count, or the percentage of total. An empty value is 0.
func (v IntOrPercent) of(total int, roundUp bool) int {
	switch n, percent, _ := v.parse(); {
	case !percent:
		return n
	case roundUp:
		return (n*total + 99) / 100
	default:
		return n * total / 100
	}
}

func (v IntOrPercent) validate(field string) error {
	n, percent, err := v.parse()
	valid := err == nil && n >= 0 && n <= MaxReplicas && (!percent || n <= 100)
	if v == "" || valid {
		return nil
	}
	return &FieldError{
		field, truncate(string(v)), fmt.Sprintf("is not valid; use a count from 0 to %d, or 0%% to 100%%", MaxReplicas),
	}
}
