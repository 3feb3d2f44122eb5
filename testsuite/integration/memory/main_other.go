//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "memory: this suite requires Linux cgroups")
	os.Exit(1)
}
