// Command vet runs the go vet analysers without compiling dependencies. `make vet` uses it for
// macOS, where the build cache is cold and go vet takes eight minutes instead of one.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
