package page

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
)

// Submission is a form as the browser has sent it. The zero value stands for one that has not been submitted.
type Submission struct {
	Values url.Values
	Errors []FormError
}

// FormError is a reason for which a form was rejected.
type FormError struct {
	Field string // the API's path of the offending field, if any
	Text  string // begins with Field
}

// Form is a form's inputs and the error of its last submission.
type Form struct {
	Key    string // idempotency key
	Inputs []Input
	Error  string // set if no input is at fault
}

// Input is a text input with its error, if any.
type Input struct {
	ID, Label, Value  string
	Example, Help     string
	Numeric, Required bool
	Expected          bool // not marked as optional, although it may be empty
	Checkbox          bool // ticked if Value is not empty
	MaxLength         int  // 0 if the browser should not limit it
	Suggestions       []string
	Error             string

	paths []string // the API's fields that the input sets, including those beneath them
}

// formOf restores the submitted values, and attaches each error to the input that caused it. An input shows only its
// first error, because the others may follow from that one.
func formOf(key string, s Submission, inputs []Input) Form {
	f := Form{Key: key, Inputs: inputs}
	if s.Values == nil {
		return f
	}
	for i := range inputs {
		inputs[i].Value = s.Values.Get(inputs[i].ID)
	}
	for _, e := range s.Errors {
		if e.Field == "" { // the request may have been accepted, so a second attempt must count as a repeat
			f.Key = cmp.Or(s.Values.Get("key"), key)
		}
		i := slices.IndexFunc(inputs, func(in Input) bool { return in.sets(e.Field) })
		if i < 0 {
			f.Error = cmp.Or(f.Error, sentence(e.Text))
			continue
		}
		problem := strings.TrimPrefix(strings.TrimPrefix(e.Text, e.Field), `: ""`) // an empty value is not quoted
		inputs[i].Error = cmp.Or(inputs[i].Error, sentence(inputs[i].Label+problem))
	}
	return f
}

func (in Input) sets(field string) bool {
	return slices.ContainsFunc(in.paths, func(path string) bool { return strings.HasPrefix(field+".", path+".") })
}

// filterError is the message of a filter form whose page is shown unfiltered. It is empty if e is zero.
func filterError(e FormError) string {
	if e.Text == "" {
		return ""
	}
	return "The filter was not applied. " + sentence(e.Text)
}
