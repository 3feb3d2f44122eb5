// Package crawler runs real clients in their default configuration: Scrapy, curl, Chromium, and the HTTP libraries of
// Python, Node and Go. Their programs are in testdata.
package crawler

const programsDir = "testsuite/harness/crawler/testdata"
