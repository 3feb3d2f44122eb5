package runreport

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// Command is all that makes two runs of a folder runs of the same command.
type Command struct {
	WorkDir string // absolute, and without links
	Args    []string
	Token   string // the value of --token
	User    string // the value of --user
}

// Hash stands for the command wherever it is stored, because its arguments may be secret.
func (c Command) Hash() string {
	hash := sha256.New()
	for _, word := range slices.Concat([]string{c.WorkDir, c.Token, c.User}, c.Args) {
		_, _ = fmt.Fprintf(hash, "%d:%s", len(word), word) // the length tells "a b" from "a" and "b"
	}
	return hex.EncodeToString(hash.Sum(nil))
}
