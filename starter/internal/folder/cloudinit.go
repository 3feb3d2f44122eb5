package folder

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/document"
)

// Paths on a proxy.
const (
	squidConfig      = "/etc/squid/squid.conf"
	squidCertificate = "/etc/squid/tls.crt"
	squidKey         = "/etc/squid/tls.key"
)

// The options of https_port. Debian builds Squid with GnuTLS, which accepts TLS 1.0 by default and
// does not start with tls-min-version.
const (
	certificateOption = "tls-cert=" + squidCertificate
	keyOption         = "tls-key=" + squidKey
	tlsOptions        = certificateOption + " " + keyOption + " tls-options=NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"
)

// tlsFiles are entries of write_files. The group proxy, in which Squid runs, exists before Squid
// is installed.
const tlsFiles = `# Squid serves only TLS, with the certificate that spec.tls names, or does not start.
- path: ` + squidCertificate + `
  content: |
    CERTIFICATE
- path: ` + squidKey + `
  owner: root:proxy
  permissions: "0640"
  content: |
    KEY`

var (
	// mentionsPort matches any line but a comment that might open a port, such as a command that
	// appends to Squid's configuration.
	mentionsPort    = regexp.MustCompile(`^\s*([^#\s].*)?\bhttps?_port\b`)
	mentionsOpenSSL = regexp.MustCompile(`^[^#]*\bsquid-openssl\b`)
	plainPort       = regexp.MustCompile(`^(\s*)http_port(\s+\S+)(\s+#.*)?\s*$`)
)

// withKeyPair returns a cloud-init in which Squid serves only TLS, with pair. The given one is the
// sample or an earlier result, and may have been edited. Only the port's line and the two PEM files
// change, so it edits lines and does not encode the YAML again. Errors never quote the text.
func withKeyPair(cloudInit string, pair keyPair) (string, error) {
	newline := "\n"
	if strings.Contains(cloudInit, "\r\n") {
		newline = "\r\n"
	}
	lines, err := edit(strings.Split(strings.ReplaceAll(cloudInit, "\r\n", "\n"), "\n"),
		(*cloudConfig).enableTLS,
		func(c *cloudConfig) error { return c.setContent(squidCertificate, pair.certificate) },
		func(c *cloudConfig) error { return c.setContent(squidKey, pair.key) },
	)
	return strings.Join(lines, newline), err
}

// edit parses the lines again for each step, because a step moves them.
func edit(lines []string, steps ...func(*cloudConfig) error) ([]string, error) {
	for _, step := range steps {
		c, err := parseCloudConfig(lines)
		if err != nil {
			return nil, err
		}
		if err := step(c); err != nil {
			return nil, err
		}
		lines = c.lines
	}
	return lines, nil
}

// cloudConfig is the lines of a cloud-init, with the positions of its files.
type cloudConfig struct {
	lines []string
	list  yaml.Node // write_files
	files []writeFile
}

type writeFile struct {
	Path, Encoding string
	Append         bool
	Content        yaml.Node
}

func parseCloudConfig(lines []string) (*cloudConfig, error) {
	text := strings.Join(lines, "\n")
	if !strings.HasPrefix(strings.TrimLeft(text, " \t\n"), "#cloud-config") {
		return nil, errors.New("it does not start with #cloud-config")
	}
	var top struct {
		List yaml.Node `yaml:"write_files"`
	}
	// The parser's errors can quote the login or the key.
	if yaml.Unmarshal(document.StandardCloudInit([]byte(text)), &top) != nil {
		return nil, errors.New("it is not a valid YAML mapping")
	}
	c := &cloudConfig{lines: lines, list: top.List}
	if c.list.Kind != yaml.SequenceNode || c.list.Decode(&c.files) != nil {
		return nil, errors.New("its write_files is not a list of files")
	}
	return c, nil
}

// block is where a file's content is: the lines from start up to end, each after indent.
type block struct {
	start, end int
	indent     string
}

// content finds the content of the file at path.
func (c *cloudConfig) content(path string) (block, error) {
	found := slices.DeleteFunc(slices.Clone(c.files), func(f writeFile) bool { return f.Path != path })
	if len(found) != 1 {
		return block{}, fmt.Errorf("its write_files has %d entries for %s, not one", len(found), path)
	}
	f := found[0]
	b, ok := c.literalBlock(f.Content)
	if !ok || f.Encoding != "" || f.Append {
		return block{}, fmt.Errorf(`%s is not written whole, as plain text after "content: |"`, path)
	}
	return b, nil
}

// literalBlock finds the lines of a scalar that follows "|". It compares them with the value,
// because YAML also counts line breaks other than \n.
func (c *cloudConfig) literalBlock(n yaml.Node) (b block, ok bool) {
	want := strings.Split(strings.TrimRight(n.Value, "\n"), "\n")
	// Line counts from 1, and is that of the "|".
	b.start = n.Line
	b.end = n.Line + len(want)
	if n.Style != yaml.LiteralStyle || n.Anchor != "" || b.end > len(c.lines) {
		return b, false
	}
	b.indent, ok = strings.CutSuffix(c.lines[b.end-1], want[len(want)-1])
	return b, ok && b.indent != "" && slices.EqualFunc(c.lines[b.start:b.end], want, func(line, value string) bool {
		return line == b.indent+value || strings.TrimSpace(line+value) == ""
	})
}

func (c *cloudConfig) setContent(path, content string) error {
	b, err := c.content(path)
	if err == nil {
		c.lines = slices.Replace(c.lines, b.start, b.end, indented(b.indent, content)...)
	}
	return err
}

// enableTLS turns Squid's http_port into an https_port and adds tlsFiles, unless that has been done.
func (c *cloudConfig) enableTLS() error {
	at, err := c.portLine()
	if err != nil {
		return err
	}
	words := strings.Fields(c.lines[at])
	if words[0] == "https_port" && slices.Contains(words, certificateOption) && slices.Contains(words, keyOption) {
		return nil
	}
	if !plainPort.MatchString(c.lines[at]) {
		return fmt.Errorf("line %d is neither an http_port without options nor an https_port with %s %s",
			at+1, certificateOption, keyOption)
	}
	if slices.ContainsFunc(c.lines, mentionsOpenSSL.MatchString) {
		return errors.New("it installs squid-openssl, which needs tls-min-version=1.2 in place of tls-options below")
	}
	c.lines[at] = plainPort.ReplaceAllString(c.lines[at], "${1}https_port${2} "+tlsOptions+"${3}")
	return c.prependFiles(tlsFiles)
}

// portLine returns the index of the line that opens Squid's only port. A second port could go on
// accepting the login without TLS.
func (c *cloudConfig) portLine() (int, error) {
	config, err := c.content(squidConfig)
	if err != nil {
		return 0, err
	}
	var found []int
	for i, line := range c.lines {
		if mentionsPort.MatchString(line) {
			found = append(found, i)
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("it has %d lines with http_port or https_port, not one", len(found))
	}
	if found[0] < config.start || found[0] >= config.end {
		return 0, fmt.Errorf("line %d sets Squid's port outside %s", found[0]+1, squidConfig)
	}
	return found[0], nil
}

// prependFiles adds entries to write_files, above the comments of its first one.
func (c *cloudConfig) prependFiles(entries string) error {
	at, indent := c.list.Line-1, strings.Repeat(" ", c.list.Column-1)
	if !strings.HasPrefix(c.lines[at], indent+"-") {
		return fmt.Errorf(`line %d does not start an entry of write_files with "-"`, at+1)
	}
	for strings.HasPrefix(strings.TrimSpace(c.lines[at-1]), "#") {
		at--
	}
	c.lines = slices.Insert(c.lines, at, indented(indent, entries)...)
	return nil
}

func indented(indent, text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, indent+strings.TrimSuffix(line, "\n"))
	}
	return lines
}
