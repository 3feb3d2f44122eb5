package config

import (
	"fmt"
	"io"
)

// WriteReference writes all settings as a Markdown table, for "egressfleet-worker config" and
// docs/reference/settings.md.
func WriteReference(w io.Writer) error {
	if _, err := fmt.Fprint(w, "| Key | Variable | Flag | Default | Description |\n|---|---|---|---|---|\n"); err != nil {
		return err
	}
	for _, s := range settings() {
		def := "–"
		if s.def != "" {
			def = "`" + s.def + "`"
		}
		help := s.help
		if IsLive(s.key) {
			help += ". Applies while running"
		}
		if _, err := fmt.Fprintf(w, "| `%s` | `%s` | `--%s` | %s | %s |\n", s.key, s.env(), s.flag, def, help); err != nil {
			return err
		}
	}
	return nil
}
