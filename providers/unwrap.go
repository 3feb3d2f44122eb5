package providers

import "io"

// Unwrapper is implemented by decorators, so that As can reach the wrapped provider.
type Unwrapper interface {
	Unwrap() Provider
}

// As finds an optional interface anywhere in a stack of decorators. A plain type
// assertion only sees the outermost one.
func As[T any](p Provider) (T, bool) {
	for p != nil {
		if t, ok := p.(T); ok {
			return t, true
		}
		u, ok := p.(Unwrapper)
		if !ok {
			break
		}
		p = u.Unwrap()
	}
	var zero T
	return zero, false
}

// Close closes p if it, or a provider that it wraps, is an io.Closer. No calls may be in flight.
func Close(p Provider) error {
	if c, ok := As[io.Closer](p); ok {
		return c.Close()
	}
	return nil
}
