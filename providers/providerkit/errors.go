// Package providerkit holds the code that provider implementations share: classified errors,
// logging, provider IDs, request validation and the ownership check. See testsuite/toy for a
// complete example.
package providerkit

import (
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
)

type classifiedError struct {
	class providers.Class
	err   error
}

func (e *classifiedError) Error() string { return e.err.Error() }
func (e *classifiedError) Unwrap() error { return e.err }

// WithClass attaches a class to the non-nil err without changing its message. It is for use inside
// a provider, whose methods read the class with ExplicitClass and pass it to Reporter.Fail.
func WithClass(class providers.Class, err error) error {
	return &classifiedError{class, err}
}

// ExplicitClass returns the outermost class that this package attached to err, if there is one.
func ExplicitClass(err error) (providers.Class, bool) {
	if e, ok := errors.AsType[*classifiedError](err); ok {
		return e.class, true
	}
	return "", false
}

// Permanentf is fmt.Errorf with the class ErrPermanent.
func Permanentf(format string, args ...any) error {
	return WithClass(providers.ErrPermanent, fmt.Errorf(format, args...))
}

// Transientf is fmt.Errorf with the class ErrTransient.
func Transientf(format string, args ...any) error {
	return WithClass(providers.ErrTransient, fmt.Errorf(format, args...))
}

// Quotaf is fmt.Errorf with the class ErrQuotaExceeded.
func Quotaf(format string, args ...any) error {
	return WithClass(providers.ErrQuotaExceeded, fmt.Errorf(format, args...))
}
