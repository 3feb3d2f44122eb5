package proxylist

import (
	"fmt"
	"regexp"
	"strings"
)

// layout is one order of the fields on a line. Its name is a value of Options.Format.
type layout struct {
	name    string
	pattern *regexp.Regexp
	marks   string // the punctuation that a matching line contains
}

var (
	addressLayout = newLayout("host:port", "")
	urlLayout     = newLayout("user:password@host:port", `[^:]*`)
	// tokenLayout is a URL without a password.
	tokenLayout = newLayout("user@host:port", `[^:]+`)
	commaLayout = newLayout("host,port,user,password", `[^,]*`)

	allLayouts = []layout{
		addressLayout,
		urlLayout,
		newLayout("host:port:user:password", `[^:]*`),
		newLayout("user:password:host:port", `[^:]+`),
		newLayout("host:port@user:password", `[^:]+`),
		newLayout("host:port##user:password", `[^:]+`),
		commaLayout,
	}
)

func newLayout(name, userPattern string) layout {
	pattern := strings.NewReplacer(
		"host", `(?P<host>\[[^\]]+\]|[^:@,\[\]]+)`,
		"port", `(?P<port>\d+)`,
		"user", `(?P<user>`+userPattern+`)`,
		"password", `(?P<password>.*)`,
	).Replace(name)
	if strings.HasSuffix(name, "port") {
		pattern += `/?;?`
	}
	marks := strings.NewReplacer("host", "", "port", "", "user", "", "password", "").Replace(name)
	return layout{name: name, pattern: regexp.MustCompile("^" + pattern + "$"), marks: marks}
}

// layoutsFor returns the layouts that a format allows. A line without a login fits every format.
func layoutsFor(format string) ([]layout, error) {
	if format == formatAuto {
		return allLayouts, nil
	}
	names := []string{formatAuto}
	for _, l := range allLayouts[1:] {
		if l.name == format {
			return []layout{addressLayout, l}, nil
		}
		names = append(names, l.name)
	}
	return nil, fmt.Errorf("%q is unknown; use one of %q", format, names)
}

// fields is a line as one layout reads it.
type fields struct{ layout, host, port, user, password string }

func (l layout) split(line string) (fields, bool) {
	// Matching is slow, and most layouts lack a character.
	if strings.ContainsFunc(l.marks, func(mark rune) bool { return !strings.ContainsRune(line, mark) }) {
		return fields{}, false
	}
	match := l.pattern.FindStringSubmatch(line)
	if match == nil {
		return fields{}, false
	}
	group := func(name string) string {
		if i := l.pattern.SubexpIndex(name); i >= 0 {
			return match[i]
		}
		return ""
	}
	return fields{l.name, group("host"), group("port"), group("user"), group("password")}, true
}

// qualified reports whether the host is unlikely to be a user name or an ordinary word.
func (f fields) qualified() bool {
	return strings.ContainsAny(f.host, ".:") || strings.EqualFold(f.host, "localhost")
}
