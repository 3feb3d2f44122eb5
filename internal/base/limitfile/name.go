package limitfile

import (
	"errors"
	"os"
	"regexp"
)

var secretShapes = []*regexp.Regexp{
	regexp.MustCompile(`^[^/]*[A-Za-z0-9]{20}[^/]*$`),        // a token, with any prefix or separators
	regexp.MustCompile(`^[A-Za-z0-9+][A-Za-z0-9+/]{39,}=*$`), // base64, such as the secret of an AWS key
	regexp.MustCompile(`^\s*\{|-----BEGIN |\n.`),             // the content of a key file
	regexp.MustCompile(`://|^[^/]*:.*@|^[^/]*:\d+:.+:`),      // a URL, or a proxy with its login
}

// CheckName returns an error if a setting that should name a file seems to hold the file's secret instead. Every
// later error about the missing file would print it. The name of an existing file always passes.
func CheckName(path string) error {
	for _, shape := range secretShapes {
		if !shape.MatchString(path) {
			continue
		}
		if _, err := os.Lstat(path); err != nil {
			return errors.New("looks like a secret, and no file has that name; save the secret in a file, and give " +
				"its path here (begin with ./ for a file that will appear later)")
		}
	}
	return nil
}
