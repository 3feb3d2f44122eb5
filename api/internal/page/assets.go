package page

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"mime"
	"path"
	"sync"
)

//go:embed assets
var assets embed.FS

// Asset is a static file used by the pages.
type Asset struct {
	Type    string // Content-Type
	Content []byte
	Sum     string // SHA-256, hexadecimal
}

// served excludes the licence and version files.
var served = []string{"forms.js", "htmx.min.js", "icon.svg", "live.js", "page.css", "page.js"}

// Assets returns the static files by name.
var Assets = sync.OnceValue(func() map[string]Asset {
	all := map[string]Asset{}
	for _, name := range served {
		content, err := assets.ReadFile("assets/" + name)
		if err != nil {
			continue // cannot happen: the files are embedded
		}
		sum := sha256.Sum256(content)
		all[name] = Asset{contentType(name), content, hex.EncodeToString(sum[:])}
	}
	return all
})

// contentType avoids the system's MIME tables, which vary between machines.
func contentType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	default:
		return mime.TypeByExtension(path.Ext(name))
	}
}

// versionLength is the number of checksum digits in an asset's URL.
const versionLength = 12

// AssetPath returns an asset's URL. It includes a checksum, so browsers may cache it forever.
func AssetPath(name string) string {
	sum := Assets()[name].Sum
	return "/assets/" + name + "?v=" + sum[:min(versionLength, len(sum))]
}
