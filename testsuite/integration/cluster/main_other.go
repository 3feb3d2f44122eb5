//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "cluster: this suite requires Linux namespaces")
	os.Exit(1)
}
