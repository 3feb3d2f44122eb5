package providers

import "strings"

// Marks are the label, tag or metadata keys that identify an instance's owner. Renaming one
// would hide every existing instance. Contract §6.
const (
	MarkPrefix       = "proxy-operator-"
	MarkManaged      = MarkPrefix + "managed"
	MarkUID          = MarkPrefix + "uid"
	MarkInstallation = MarkPrefix + "installation"
	MarkOwner        = MarkPrefix + "owner"
	MarkSpec         = MarkPrefix + "spec"

	// MarkManagedYes is the value of MarkManaged on a managed instance.
	MarkManagedYes = "true"
)

// IsMark reports whether a label key is reserved for marks. A user label that replaced a mark
// would hide the instance from its owner.
func IsMark(key string) bool { return strings.HasPrefix(key, MarkPrefix) }

// Owner returns the owner mark of a Proxy: namespace/name.
func Owner(namespace, name string) string { return namespace + "/" + name }
