package proxylist

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// role is what a column holds.
type role int

const (
	roleLabel role = iota
	roleHost
	rolePort
	roleUser
	rolePassword
	roleScheme
	roleCount
)

// Column names, as fold returns them.
var (
	// certainNames always have their role.
	certainNames = [roleCount][]string{
		roleHost:     {"host", "hostname", "ip", "ipaddress", "address", "proxyaddress"},
		rolePort:     {"port"},
		roleUser:     {"user", "username", "login"},
		rolePassword: {"pass", "password"},
		roleScheme:   {"scheme", "protocol"},
	}
	// otherNames have their role only if no certain name has it, and are labels otherwise.
	otherNames = [roleCount][]string{
		roleHost: {
			"proxyhost", "proxyip", "proxyserver", "entrypoint", "server", "endpoint", "gateway", "ipadresse", "hostip",
			"iphost", "proxy", "proxyurl", "ipport", "hostport",
		},
		rolePort: {"proxyport", "portnumber", "puerto", "porta"},
		roleUser: {
			"proxyuser", "proxyusername", "proxylogin", "usr", "benutzer", "benutzername", "usuario", "utilisateur",
		},
		rolePassword: {
			"proxypass", "proxypassword", "pwd", "pw", "passwd", "passwort", "kennwort", "contraseña", "senha", "motdepasse",
		},
		roleScheme: {"proxyprotocol", "proxyscheme"},
	}
	// schemePorts are the port columns of vendors that offer each proxy with two protocols.
	schemePorts = map[string]string{
		"httpport": schemeHTTP, "porthttp": schemeHTTP,
		"socks5port": schemeSOCKS, "portsocks5": schemeSOCKS, "socksport": schemeSOCKS, "portsocks": schemeSOCKS,
	}
	// exitNames may mean the address that sites see, rather than the one to connect to.
	exitNames = []string{"ip", "ipaddress", "address"}
	// labelNames are known not to be part of a login.
	labelNames = []string{
		"", "region", "country", "countrycode", "city", "location", "asn", "isp", "type", "status", "id", "name",
		"team", "tier", "group", "pool", "tag", "tags", "label", "note", "notes", "comment",
	}
)

// commentPrefix matches the start of "# ip,port" and of "# Format: ip,port".
var commentPrefix = regexp.MustCompile(`^#+ *(\w+: +)?`)

// header describes the columns of the rows below it.
type header struct {
	separator rune
	names     []string // folded
	roles     []role
	labels    []string // the names of the label columns
	scheme    string   // for rows without one
	// tentative marks a header that may be only a remark. It applies to the lines that have an
	// address where it says so, and leaves the others to parseLine.
	tentative bool
	problem   error // the result of check, which applies to every row
}

// findHeader returns nil unless line names the columns of a proxy's address.
func findHeader(line, scheme string) *header {
	prefix := commentPrefix.FindString(line)
	var withoutPort *header
	for _, separator := range columnSeparators + ":" {
		names, err := splitCells(line[len(prefix):], separator)
		if err != nil || len(names) < 2 {
			continue
		}
		h := newHeader(separator, names, scheme)
		switch {
		case h.has(roleHost) && h.has(rolePort):
			h.tentative = prefix != "" || occursInProse(separator)
			return h
		case h.has(roleHost) && !occursInProse(separator) && prefix == "":
			h.tentative, withoutPort = true, h // the host's cell may hold the port too
		case separator == ' ' && prefix == "" && withoutPort == nil && h.namesAddressAndKnownColumns():
			h.tentative = true
			withoutPort = h
		}
	}
	return withoutPort
}

// namesAddressAndKnownColumns tells "host:port country note" from a title such as "Proxy list".
func (h *header) namesAddressAndKnownColumns() bool {
	for i := range h.names {
		if h.isUnknown(i) {
			return false
		}
	}
	return h.names[0] == "hostport" || h.names[0] == "ipport"
}

func (h *header) isSpacedWithoutPort() bool { return h.separator == ' ' && !h.has(rolePort) }

func newHeader(separator rune, names []string, scheme string) *header {
	h := &header{separator: separator, names: names, roles: make([]role, len(names)), scheme: scheme}
	for i := range names {
		names[i] = fold(names[i])
	}
	for r := roleHost; r < roleCount; r++ {
		h.assign(r, certainNames[r])
		if !h.has(r) {
			h.assign(r, otherNames[r])
		}
	}
	if !h.has(rolePort) {
		h.assignSchemePort()
	}
	for i, name := range names {
		if h.roles[i] == roleLabel {
			h.labels = append(h.labels, name)
		}
	}
	return h
}

func (h *header) assign(r role, names []string) {
	for i, name := range h.names {
		if slices.Contains(names, name) {
			h.roles[i] = r
		}
	}
}

// assignSchemePort prefers the port of the configured scheme.
func (h *header) assignSchemePort() {
	i := slices.IndexFunc(h.names, func(name string) bool { return schemePorts[name] == h.scheme })
	if i < 0 {
		i = slices.IndexFunc(h.names, func(name string) bool { return schemePorts[name] != "" })
	}
	if i >= 0 {
		h.roles[i], h.scheme = rolePort, schemePorts[h.names[i]]
	}
}

func (h *header) column(r role) int { return slices.Index(h.roles, r) }

func (h *header) has(r role) bool { return h.column(r) >= 0 }

// isUnknown reports whether column i exists and could hold anything.
func (h *header) isUnknown(i int) bool {
	return i >= 0 && i < len(h.names) && h.roles[i] == roleLabel && !slices.Contains(labelNames, h.names[i])
}

// repeatsLayout reports whether h says only what parseLine assumes anyway. Its lines then keep the
// rules of that layout, such as colons in a password.
func (h *header) repeatsLayout() bool {
	usual := []role{roleHost, rolePort, roleUser, rolePassword}
	loginFirst := []role{roleUser, rolePassword, roleHost, rolePort}
	isLayout := slices.Equal(h.roles, usual) || slices.Equal(h.roles, usual[:2]) ||
		h.separator == ':' && slices.Equal(h.roles, loginFirst)
	return isLayout && schemePorts[h.names[h.column(rolePort)]] == ""
}

// replaces keeps a remark between the rows from changing how they are read.
func (h *header) replaces(current *header) bool {
	if !h.tentative || current == nil || current.isSpacedWithoutPort() {
		return true
	}
	if h.isSpacedWithoutPort() {
		return false
	}
	return current.tentative && (h.separator == current.separator || !occursInProse(h.separator))
}

func occursInProse(separator rune) bool { return separator == ' ' || separator == ':' }

// check rejects a header that leaves the host or the login open to a guess.
func (h *header) check() error {
	switch {
	case h.hostIsAmbiguous():
		return errors.New("two columns of the header could be the host; name the one to connect to host, " +
			"and the other exit")
	case h.passwordIsUnnamed():
		return errors.New("the header has no password column, but an unknown column could be one; name it password, " +
			"or add an empty password column")
	case !h.has(roleUser) && h.has(rolePassword) && h.isUnknown(h.column(rolePassword)-1):
		return errors.New("the header has no user column, but an unknown column could be one; name it user, " +
			"or add an empty user column")
	case h.tentative && slices.Equal(h.roles, []role{roleHost, rolePort, roleLabel, roleLabel}) &&
		h.isUnknown(len(h.roles)-1) && h.isUnknown(len(h.roles)-2):
		return errors.New("the header's last two columns could be a login or labels; name them user and password, " +
			"or write the header with commas and without #")
	}
	return nil
}

// hostIsAmbiguous detects an exit IP next to the vendor's gateway, as in ip,host,port.
func (h *header) hostIsAmbiguous() bool {
	first := h.column(roleHost)
	if slices.Contains(certainNames[roleHost], h.names[first]) && !slices.Contains(exitNames, h.names[first]) {
		return false
	}
	if h.names[first] != "entrypoint" && slices.Contains(h.names, "entrypoint") {
		return true
	}
	beforePort := h.column(rolePort) - 1
	if beforePort == first {
		return false
	}
	return slices.Contains(h.roles[first+1:], roleHost) ||
		beforePort >= 0 && slices.Contains(otherNames[roleHost], h.names[beforePort])
}

func (h *header) passwordIsUnnamed() bool {
	if h.has(rolePassword) {
		return false
	}
	unknownAfterUser := h.has(roleUser) && h.isUnknown(h.column(roleUser)+1)
	return unknownAfterUser || slices.ContainsFunc(h.labels, func(name string) bool {
		return strings.Contains(name, "passw") || strings.Contains(name, "pwd")
	})
}
