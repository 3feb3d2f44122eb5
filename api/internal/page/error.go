package page

import "io"

// Sorry is the view model of an error page.
type Sorry struct {
	Viewer
	Status        int
	Title, Detail string
	Says          string // advice for the user
}

// NewSorry builds an error page.
func NewSorry(viewer Viewer, status int, title, detail string) Sorry {
	s := Sorry{Viewer: viewer, Status: status, Title: title, Detail: sentence(detail)}
	switch status {
	case 403:
		s.Says = "Nothing was changed. If you need access, ask the fleet's operator for a suitable token."
	case 404:
		s.Says = "It may have been deleted, or the URL may be wrong."
	case 405:
		s.Says = "Nothing was changed. This address is not a page."
	case 429, 503:
		s.Says = "The proxies are not affected. Try again in a few seconds."
	case 409, 412, 422, 400:
		s.Says = "Nothing was changed. Go back, correct the input and try again."
	default:
		s.Says = "See the API server's log for details."
	}
	return s
}

// NewNoSuchPage builds the page for an unknown path.
func NewNoSuchPage(viewer Viewer) Sorry {
	return Sorry{
		Viewer: viewer, Status: 404, Title: "No such page", Detail: "There is no page at this address.",
		Says: "The fleet's page lists the Pools and proxies.",
	}
}

// NewGone builds the page that follows a delete if the proxy or Pool has already disappeared.
func NewGone(viewer Viewer, namespace, name string) Sorry {
	return Sorry{
		Viewer: viewer, Status: 404, Title: "Gone", Detail: namespace + "/" + name + " no longer exists.",
		Says: "There is nothing left to delete.",
	}
}

// Write renders the page as HTML.
func (s Sorry) Write(w io.Writer) error { return write(w, "error", s) }
