package plaintext

// A condition and an entry of the request log have only a text for their details. These are the phrases by which a
// reader tells their causes apart, and the writers use them too. Workflows have stored and replay them, so they are a
// format, and must not change.
const (
	Undeletable     = "cannot be deleted"
	Expired         = "certificate expired"
	OtherLogin      = "the cloud-init sets another login"
	NoUID           = "carries no UID"
	NotManaged      = "not managed by egressfleet"
	LoginField      = "authRef"
	NextAttempt     = "next attempt at "
	RetryingUntil   = "retrying until "
	FixTheSpec      = "fix the spec or the provider configuration"
	WaitedForRobots = "for the site's robots.txt"
)
