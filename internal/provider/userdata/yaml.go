package userdata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v3"
)

var (
	cloudConfig = regexp.MustCompile(`^\s*#cloud-config\s`) // but not #cloud-config-archive, which is a list
	errorLine   = regexp.MustCompile(`^yaml: (line \d+):`)
)

// CheckYAML refuses a #cloud-config that cloud-init would skip, leaving a VM without a proxy. Like cloud-init, it
// accepts a repeated key. Of the parser's error it keeps only the line, because the rest can quote a secret.
func CheckYAML(userData []byte) error {
	if !cloudConfig.Match(userData) {
		return nil
	}
	var root yaml.Node
	documents := yaml.NewDecoder(bytes.NewReader(userData))
	err := documents.Decode(&root)
	if errors.Is(err, io.EOF) { // it has only comments
		return nil
	}
	if err != nil {
		if line := errorLine.FindStringSubmatch(err.Error()); line != nil {
			return fmt.Errorf("it is not valid YAML, at or after %s", line[1])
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
