package userdata

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/document"
)

var cloudConfig = regexp.MustCompile(`^\s*#cloud-config\s`) // but not #cloud-config-archive, which is a list

// CheckYAML refuses a #cloud-config that cloud-init would skip, leaving a VM without a proxy. Like cloud-init, it
// accepts a repeated key. Of the parser's error it keeps only the line, because the rest can quote a secret.
func CheckYAML(userData []byte) error {
	if !cloudConfig.Match(plaintext.Decode(userData)) {
		return nil
	}
	if !cloudConfig.Match(userData) {
		return errors.New("it has a byte order mark before #cloud-config; save it as UTF-8 without one")
	}

	var root yaml.Node
	documents := yaml.NewDecoder(bytes.NewReader(document.StandardCloudInit(userData)))
	err := documents.Decode(&root)
	if errors.Is(err, io.EOF) { // it has only comments
		return nil
	}
	if err != nil {
		if syntax, ok := errors.AsType[*yaml.LoadError](err); ok && syntax.Mark.Line > 0 {
			return fmt.Errorf("it is not valid YAML, at or after line %d", cmp.Or(syntax.ContextMark.Line, syntax.Mark.Line))
		}
		return errors.New("it is not valid YAML")
	}
	if len(root.Content) > 0 && root.Content[0].Kind != yaml.MappingNode {
		return errors.New("it is not a YAML mapping, with keys such as write_files")
	}
	if err := documents.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return errors.New(`it has more than one YAML document, separated by "---"`)
	}
	return nil
}
