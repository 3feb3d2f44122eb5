// Package scrapy has the source of the Scrapy middleware, which "egressfleet run" gives to its command.
package scrapy

import "embed"

// PackageDir is the directory of the Python package in Source.
const PackageDir = "egressfleet_scrapy"

// Source has the package's modules. The pattern names the files, because that of a directory would leave out every name
// that begins with an underscore.
//
//go:embed egressfleet_scrapy/*.py
var Source embed.FS
