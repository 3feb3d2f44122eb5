package v1

import "time"

// Duration is a duration in Go syntax, such as "90s" or "1h30m". It is a string so that
// validation errors can name the field.
type Duration string

// Or returns the duration, or fallback if it is empty or invalid.
func (d Duration) Or(fallback time.Duration) time.Duration {
	if parsed, err := time.ParseDuration(string(d)); err == nil {
		return parsed
	}
	return fallback
}

// validate accepts an empty or non-negative duration.
func (d Duration) validate(field string) error {
	if d == "" {
		return nil
	}
	parsed, err := time.ParseDuration(string(d))
	switch {
	case err != nil:
		return &FieldError{field, truncate(string(d)), `is not a duration such as "90s" or "1h30m"`}
	case parsed < 0:
		return &FieldError{field, truncate(string(d)), "is negative"}
	default:
		return nil
	}
}
