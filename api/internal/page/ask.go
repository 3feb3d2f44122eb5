package page

import (
	"fmt"
	"io"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Ask is the view model of a page that has only the form of one action. It confirms an action that cannot be undone,
// and shows any action's form again if that has failed.
type Ask struct {
	Viewer
	Title, Namespace, Name string
	Path                   string // URL of the proxy's or Pool's page
	Action, Label          string
	Says                   []string // paragraphs that describe the action
	Danger                 bool
	Form
}

// Write renders the page as HTML.
func (a Ask) Write(w io.Writer) error { return write(w, "confirm", a) }

func reasonInput() Input {
	return Input{
		ID: "reason", Label: "Reason", Help: "It appears in the timeline.", MaxLength: v1.MaxReason,
		paths: []string{"reason"},
	}
}

func replicasInput(value string) Input {
	return Input{
		ID: "replicas", Label: "Replicas", Value: value, Numeric: true, Required: true,
		paths: []string{"replicas", "spec.replicas"},
	}
}

// NewAsk builds the page of an action on a proxy. It returns false unless the action needs a confirmation.
func NewAsk(viewer Viewer, namespace, name, action, key string) (Ask, bool) {
	a := Ask{Viewer: viewer, Namespace: namespace, Name: name, Path: Path(namespace, name), Action: action}
	a.Form = Form{Key: key, Inputs: []Input{reasonInput()}}
	switch action {
	case "hold":
		a.Title = "Hold " + name + "?"
		a.Label = "Hold"
		a.Inputs = append(a.Inputs, Input{
			ID: "for", Label: "Duration", Example: "1h", Help: "Until it is resumed, if empty.", paths: []string{"for"},
		})
	case "resume":
		a.Title = "Resume " + name + "?"
		a.Label = "Resume"
	case "retry":
		a.Title = "Retry " + name + "?"
		a.Label = "Retry now"
	case "replace":
		a.Title = "Replace the instance of " + name + "?"
		a.Label = "Replace the instance"
		a.Says = []string{
			"This deletes the instance and creates a new one from the same spec.",
			"The proxy leaves discovery until the new instance is ready. Its address may change.",
		}
	case "delete":
		a.Title = "Delete " + name + "?"
		a.Label = "Delete the proxy"
		a.Danger = true
		a.Says = []string{
			"This deletes the instance and then the proxy.",
			"It cannot be undone. To take the proxy out of discovery without deleting it, hold it instead.",
		}
	}
	return a, action == "replace" || action == "delete"
}

// NewPoolAsk builds the page of an action on a Pool. It needs only the Pool's name, so it works while Temporal is down.
func NewPoolAsk(viewer Viewer, namespace, name, action, key string) Ask {
	a := Ask{Viewer: viewer, Namespace: namespace, Name: name, Path: PoolPath(namespace, name), Action: action}
	a.Form = Form{Key: key, Inputs: []Input{reasonInput()}}
	switch action {
	case "scale":
		a.Title = "Scale the Pool " + name + "?"
		a.Label = "Scale"
		a.Inputs = []Input{replicasInput("")}
	case "rotate":
		a.Title = "Rotate the Pool " + name + "?"
		a.Label = "Rotate the Pool"
	case "delete":
		a.Title = "Delete the Pool " + name + "?"
		a.Label = "Delete the Pool"
		a.Danger = true
	}
	return a
}

// Describing adds what rotating or deleting would do to p.
func (a Ask) Describing(p v1.Pool) Ask {
	members := countText(0, p.Status.Replicas, false)
	if a.Action == "delete" {
		a.Says = []string{
			"This drains and deletes its " + members + ", and then the Pool.",
			"It cannot be undone. To keep the Pool without members, scale it to 0 instead.",
		}
		return a
	}
	surge, unavailable := p.Spec.Rollout.Limits(p.Spec.Size())
	a.Says = []string{
		"This replaces its " + members + " with new ones. Old members drain before they are deleted.",
		fmt.Sprintf("At any time, at most %d can be extra and %d unavailable.", surge, unavailable),
	}
	if minReady := p.Spec.Rollout.MinReady; minReady.Or(0) > 0 {
		a.Says = append(a.Says, "A new member must stay ready for "+string(minReady)+" before it replaces an old one.")
	}
	return a
}

// Rejected returns the page with the values and the errors of s.
func (a Ask) Rejected(s Submission) Ask {
	a.Form = formOf(a.Key, s, a.Inputs)
	return a
}
