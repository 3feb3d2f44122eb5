package manifest

import "os"

// ReadFile returns the proxies and Pools of a file.
func ReadFile(path string) ([]Entry, error) {
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := Decode(path, f, "default")
	if err != nil {
		return nil, err
	}
	return entries, CheckUnique(entries)
}
