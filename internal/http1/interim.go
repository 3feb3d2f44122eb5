package http1

import "net/http"

// ErrInterimTooLarge is the error for a server that sends 1xx responses without end. Their bytes are billed like any.
const ErrInterimTooLarge SyntaxError = "the interim responses are too large"

// InterimBudget counts the 1xx responses to one request, in any version of HTTP. Together they may be as large as the
// head of the final response, which allows a "102 Processing" every second for two hours.
type InterimBudget struct{ spent int }

// Spend counts a response of size bytes. It returns nil or ErrInterimTooLarge.
func (b *InterimBudget) Spend(size int) error {
	b.spent += size
	if b.spent > MaxResponseHead {
		return ErrInterimTooLarge
	}
	return nil
}

// IsInterim reports whether another response follows one with this status.
func IsInterim(status int) bool {
	return status < http.StatusOK && status != http.StatusSwitchingProtocols
}
