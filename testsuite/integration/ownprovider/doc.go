// Package ownprovider tests a fleet on a provider that is not built in. It builds the CLI and the worker in another
// module, with the commands and the code of docs/internals/adding-a-provider.md.
//
// Run it with -count=1, because Go's test cache does not see the sources of those programs.
package ownprovider
