package providers

// UserDataChecker is an optional interface, found with As, of providers whose backend limits user-data. With it,
// user-data is refused before an instance is deleted or created for it. Contract §2.1.
type UserDataChecker interface {
	// CheckUserData returns the error with which Create would refuse userData, or nil. It calls no backend, and its
	// error quotes nothing of userData.
	CheckUserData(userData []byte) error
}
