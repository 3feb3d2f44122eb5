package access

import "time"

// Forge builds a session from the file's hashes and a guessed token.
func (f *File) Forge(name, guess string, until time.Time) string {
	for _, entry := range f.current().entries {
		if entry.grant.Name == name {
			return entry.seal(Session{Token: guess, Until: until})
		}
	}
	return ""
}
