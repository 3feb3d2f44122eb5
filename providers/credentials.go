package providers

// Credentialed is an optional interface, found with As, for providers that read credential
// files. The registry rebuilds the provider when one of them changes, and keeps the old provider
// if that fails. The list must depend only on the configuration. Contract §7.
type Credentialed interface {
	CredentialFiles() []string // absolute, or relative to the working directory
}
