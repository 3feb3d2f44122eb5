package shellquote

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// Name is what messages call the CLI.
const Name = "egressfleet"

// commandStart matches the start of a command in a message, in the two forms that the package's comment gives.
// It also matches a whole quotation in curly quotes, which is someone else's text, so that Into skips it.
var commandStart = regexp.MustCompile("(?m)“[^”]*”|(?:[\"`]|^ +)" + Name + " ")

// Program is the word that starts the running CLI in the user's shell, before quoting. Empty means Name.
type Program string

// FindProgram returns a name by which PATH leads to the program calledAs, which is os.Args[0]. Otherwise it returns
// the absolute path, since a command may be pasted in another directory. Call it before changing the directory.
func FindProgram(calledAs string) Program {
	path, _ := exec.LookPath(calledAs) // with exec.ErrDot, there is a path all the same
	self, err := os.Stat(path)
	if err != nil {
		return Name
	}

	for _, name := range []string{Name, filepath.Base(path)} {
		if isOnPath(name, self) {
			return Program(name)
		}
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	return Program(path)
}

func isOnPath(name string, program os.FileInfo) bool {
	path, err := exec.LookPath(name)
	if err != nil {
		return false
	}
	found, err := os.Stat(path)
	return err == nil && os.SameFile(found, program)
}

// Into returns text with p as the program of each of the CLI's commands.
func (p Program) Into(text string) string {
	if p == "" || p == Name {
		return text
	}
	return commandStart.ReplaceAllStringFunc(text, func(start string) string {
		if strings.HasPrefix(start, "“") {
			return start
		}
		return strings.Replace(start, Name, Word(string(p)), 1)
	})
}

// Writer returns a writer that applies Into to each write, which must be a whole message.
func (p Program) Writer(w io.Writer) io.Writer { return writer{program: p, to: w} }

type writer struct {
	program Program
	to      io.Writer
}

func (w writer) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.program.Into(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}
