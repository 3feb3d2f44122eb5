package doctor

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	redacted = "[redacted]"
	// The shortest parts of a key and of user-data that are not taken for coincidence.
	keyFragment, textFragment = 12, 24
	shortestLine              = 8
)

var (
	// keyLike matches tokens, access keys and the lines of a PEM block, but not the names beside them.
	keyLike = regexp.MustCompile(`[A-Za-z0-9+/_-]{20,}`)
	// inlineCredential matches, in groups 2 and 4, what may come from a source that the doctor does not
	// read, such as an access token that an SDK has fetched.
	inlineCredential = regexp.MustCompile(
		`(\b(?:Bearer|Basic) |(?i:(?:signature|credential|token|sig)=))([\w.~+/%=-]{12,})|(://)([^/\s]+)@`)
)

// redactor removes secrets from text that comes from a backend, which may echo a request.
//
// An echo can be cut short, quoted or encoded, so replacing whole secrets is not enough. The
// redactor removes every fragment of a secret, and of its usual encodings, above a certain length.
type redactor struct{ secrets []secret }

// secret is a text of which no fragment bytes in a row may be shown.
type secret struct {
	text     string
	fragment int
}

func (r *redactor) add(text string, fragment int) {
	if s := (secret{text, min(fragment, len(text))}); text != "" && !slices.Contains(r.secrets, s) {
		r.secrets = append(r.secrets, s)
	}
}

// addValue adds a password or a token.
func (r *redactor) addValue(value string) {
	quoted := strconv.Quote(value)
	inJSON, _ := json.Marshal(value) // a string can always be encoded
	for _, form := range []string{
		value, quoted[1 : len(quoted)-1], string(inJSON[1 : len(inJSON)-1]), url.QueryEscape(value),
		url.PathEscape(value), base64.StdEncoding.EncodeToString([]byte(value)),
	} {
		r.add(form, keyFragment)
	}
}

// addLogin adds a login. The user name alone is no secret, and is often an ordinary word.
func (r *redactor) addLogin(user, password string) {
	r.addValue(user + ":" + password)
	r.addValue(password)
}

// addKeys adds the keys in a credentials file.
func (r *redactor) addKeys(content []byte) {
	if words := strings.Fields(string(content)); len(words) == 1 {
		r.addValue(words[0])
	}
	for _, key := range keyLike.FindAll(content, -1) {
		r.addValue(string(key))
	}
}

func (r *redactor) addUserData(content []byte) {
	encoded := base64.StdEncoding.EncodeToString(content)
	r.add(string(content), textFragment)
	r.add(encoded, keyFragment)
	r.add(url.QueryEscape(encoded), textFragment)
	r.addKeys(content)
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); len(line) >= shortestLine && len(line) < textFragment {
			r.add(line, textFragment)
		}
	}
}

// addEnvironment adds the variables from which the worker or a cloud's SDK takes secrets.
func (r *redactor) addEnvironment(environ []string) {
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); {
		case name == "AWS_ACCESS_KEY_ID", name == "AWS_SECRET_ACCESS_KEY", name == "AWS_SESSION_TOKEN":
			r.addValue(value)
		case strings.HasPrefix(name, v1.SecretVariablePrefix):
			r.addKeys([]byte(value))
		}
	}
}

func (r *redactor) redact(text string) string {
	hidden := make([]bool, len(text))
	hide := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	for _, s := range r.secrets {
		for i := 0; i+s.fragment <= len(text); i++ {
			if strings.Contains(s.text, text[i:i+s.fragment]) {
				hide(i, i+s.fragment)
			}
		}
	}
	for _, at := range inlineCredential.FindAllStringSubmatchIndex(text, -1) {
		hide(at[4], at[5]) // both are -1 for a group that did not match
		hide(at[8], at[9])
	}
	var b strings.Builder
	for i := range len(text) {
		if !hidden[i] {
			b.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			b.WriteString(redacted)
		}
	}
	return strings.ToValidUTF8(b.String(), "")
}

func (r *redactor) finding(f providers.Finding) providers.Finding {
	f.Subject, f.Message, f.Fix = r.redact(f.Subject), r.redact(f.Message), r.redact(f.Fix)
	return f
}
