package proxylist

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	schemePrefix = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9]*)://`)
	threeFields  = regexp.MustCompile(`^(\[[^\]]+\]|[^:]+):\d+:[^:]*$`)
	// nextProxy matches a line break that was lost or replaced, inside what looks like a password.
	nextProxy = regexp.MustCompile(`([,;|]|\\n)[\w-]+(\.[\w-]+)+:\d+(:|$)|\d+(\.\d+){3}:\d+(:|$)|<br/?>`)
)

// parseLine parses a trimmed line that is neither a comment nor below a header. The entry has no ID.
func (p parser) parseLine(line string) (Entry, error) {
	line = dropLink(line)
	scheme, split := p.scheme, p.splitBare
	prefix := schemePrefix.FindStringSubmatch(line)
	if prefix != nil {
		var err error
		if scheme, err = parseScheme(prefix[1]); err != nil {
			return Entry{}, err
		}
		line, split = line[len(prefix[0]):], p.splitAfterScheme
	}

	if err := checkLoginText(line); err != nil {
		return Entry{}, err
	}
	f, err := fields{}, checkSingleWord(line)
	if err == nil {
		f, err = split(line)
	}

	// The comma layout takes the rest of the line as the password, which is safe only on request.
	guessedCommas := err == nil && f.layout == commaLayout.name && p.format == formatAuto
	if err != nil || guessedCommas {
		if cells, separator := findColumns(line, prefix != nil); cells != nil {
			f, err = p.readColumns(cells, separator)
		}
	}
	if err != nil {
		return Entry{}, err
	}

	if p.format == formatAuto && nextProxy.MatchString(f.password) {
		return Entry{}, errors.New("the password runs into another proxy or an HTML tag; put one proxy on each line")
	}
	return f.entry(scheme)
}

func checkSingleWord(line string) error {
	switch {
	case strings.ContainsFunc(line, unicode.IsSpace):
		return errors.New("the line contains a space or a tab; put one proxy on each line, and use %20 in a URL")
	case unbracketedIPv6(line):
		return errors.New("the line is ambiguous; put an IPv6 address in brackets")
	}
	return nil
}

func (f fields) entry(scheme string) (Entry, error) {
	address, err := parseAddress(f.host, f.port)
	if err != nil {
		return Entry{}, err
	}
	// Copies keep the rest of a long line from staying in memory.
	e := Entry{Scheme: scheme, Addr: address.String(), User: strings.Clone(f.user), Password: strings.Clone(f.password)}
	return e, e.validateLogin()
}

func (p parser) splitBare(line string) (fields, error) {
	f, err := p.splitUnambiguous(line)
	if err != nil || f.qualified() || f.layout == urlLayout.name {
		return f, err
	}
	// Otherwise the login ann:1234 and the message error:429 would be proxies.
	if p.format != f.layout {
		return fields{}, errors.New("the host has no dot; if it is correct, start the line with a scheme such as http://")
	}
	return f, nil
}

// splitAfterScheme prefers the URL layout in any format, and percent-decodes only that layout.
func (p parser) splitAfterScheme(line string) (fields, error) {
	urls, urlErr := fitting([]layout{urlLayout, tokenLayout}, line)
	if urlErr != nil {
		return p.splitUnambiguous(line)
	}
	f := urls[0]
	if !f.qualified() {
		if other, err := p.splitUnambiguous(line); err == nil && other.qualified() {
			if other.layout == p.format {
				return other, nil
			}
			return fields{}, ambiguous(urlLayout.name, other.layout)
		}
	}
	var userErr, passwordErr error
	f.user, userErr = url.PathUnescape(f.user)
	f.password, passwordErr = url.PathUnescape(f.password)
	if userErr != nil || passwordErr != nil {
		return fields{}, errors.New("the login has an invalid escape; write a percent sign as %25")
	}
	return f, nil
}

// splitUnambiguous never guesses: a wrong guess would send the login to the wrong host.
func (p parser) splitUnambiguous(line string) (fields, error) {
	fits, err := fitting(p.layouts, line)
	if err != nil {
		return fields{}, err
	}
	if slices.ContainsFunc(fits, fields.qualified) {
		fits = slices.DeleteFunc(fits, func(f fields) bool { return !f.qualified() })
	}
	if len(fits) > 1 {
		return fields{}, ambiguous(fits[0].layout, fits[1].layout)
	}
	return fits[0], nil
}

func ambiguous(layout, other string) error {
	return fmt.Errorf("the line is ambiguous; %w to %s or %s", ErrSetFormat, layout, other)
}

// fitting returns the readings of line that have a valid address, or an error if there are none.
func fitting(layouts []layout, line string) ([]fields, error) {
	var fits []fields
	var addressErr error
	for _, l := range layouts {
		f, ok := l.split(line)
		if !ok {
			continue
		}
		if _, addressErr = parseAddress(f.host, f.port); addressErr == nil {
			fits = append(fits, f)
		}
	}
	switch {
	case len(fits) > 0:
		return fits, nil
	case addressErr != nil:
		return nil, addressErr
	case threeFields.MatchString(line):
		return nil, errors.New("the line is ambiguous; give both a user and a password after the port")
	}
	return nil, errors.New("found no address with a port in the list's format; use scheme://user:password@host:port")
}

func unbracketedIPv6(line string) bool {
	address := line[strings.LastIndexByte(line, '@')+1:]
	return isIPv6(address) || isIPv6(address[:max(0, strings.LastIndexByte(address, ':'))])
}

func isIPv6(text string) bool {
	ip, _ := netip.ParseAddr(text)
	return ip.Is6()
}
