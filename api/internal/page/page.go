// Package page renders the web UI. View models are pure functions of api/v1 types, and never
// include cloud-init content.
package page

import (
	"embed"
	"html/template"
	"io"
	"sync"
)

//go:embed templates/*.html
var templates embed.FS

// ContentSecurityPolicy allows only same-origin resources and no inline code.
const ContentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// Viewer describes the current user.
type Viewer struct {
	Who string // token name
	// Known is true if the user is logged in with a token.
	Known    bool
	MayWrite bool
	// Restricted is true if the token is limited to part of the fleet.
	Restricted bool
	// SeesRun is true during a run that the token may see. Every live page tells live.js, because the server may stop
	// with the run.
	SeesRun bool
}

// sections lists the pages, each with the entry of the navigation that it belongs to.
var sections = map[string]string{
	"fleet": "Fleet", "proxy": "Fleet", "pool": "Fleet", "pool_form": "Fleet", "confirm": "Fleet",
	"sites": "Sites", "requests": "Requests", "error": "",
}

// parsed returns the templates by page name.
var parsed = sync.OnceValues(func() (map[string]*template.Template, error) {
	all := map[string]*template.Template{}
	for name, section := range sections {
		funcs := template.FuncMap{"asset": AssetPath, "section": func() string { return section }}
		t, err := template.New("layout.html").Funcs(funcs).
			ParseFS(templates, "templates/layout.html", "templates/parts.html", "templates/"+name+".html")
		if err != nil {
			return nil, err
		}
		all[name] = t
	}
	return all, nil
})

func write(w io.Writer, name string, view any) error {
	all, err := parsed()
	if err != nil {
		return err
	}
	return all[name].Execute(w, view)
}

// Write renders the page as HTML.
func (f Fleet) Write(w io.Writer) error { return write(w, "fleet", f) }

// Write renders the page as HTML.
func (p Proxy) Write(w io.Writer) error { return write(w, "proxy", p) }
