// Package cloudapi holds what the providers of public clouds share: a transport for an API with a
// bearer token and a request budget, caches that save requests, and checks of their settings.
package cloudapi
