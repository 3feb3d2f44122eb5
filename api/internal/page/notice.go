package page

import v1 "github.com/egressfleet/egressfleet/api/v1"

// A form leads to a page whose parameter "done" names the action. The page of a proxy or Pool then has a notice for as
// long as the action's effect lasts. Each refresh asks for the notice again, until one finds that it is no longer true.
// The page then stops asking, so that a later change by someone else cannot bring the notice back.

// actionNotice says what an action has done. The zero value renders as nothing.
type actionNotice struct {
	Text string
	// Lasting is the action if the next refresh should ask for the notice again.
	Lasting string
	// TakesFocus makes a screen reader announce the notice. On a refresh, it would interrupt whoever is typing.
	TakesFocus bool
}

func proxyNotice(done string, p v1.Proxy) actionNotice {
	phase := p.Status.Phase
	isOnItsWay := !p.Settled() && phase != v1.PhaseBlocked && phase != v1.PhaseDeleting
	switch {
	case done == "hold" && p.Status.Held:
		return actionNotice{Text: "Held: the proxy is out of discovery until the hold ends.", Lasting: done}
	case done == "resume" && !p.Status.Held:
		return actionNotice{Text: "Resumed: the hold has ended."}
	case done == "retry":
		return actionNotice{Text: "Retry requested."}
	case done == "replace" && isOnItsWay:
		return actionNotice{Text: "Replacing: the proxy will get a new instance.", Lasting: done}
	case done == "delete" && phase == v1.PhaseDeleting:
		return actionNotice{Text: "Deleting: the proxy will disappear once its instance is deleted.", Lasting: done}
	default:
		return actionNotice{}
	}
}

// poolNotices maps each action that changes a Pool's members to its notice.
var poolNotices = map[string]string{
	"create": "Created: members join the gateway and discovery as they become ready.",
	"scale":  "Scaled: the Pool adds or drains members to match.",
	"rotate": "Rotating: every current member will be replaced.",
}

func poolNotice(done string, p v1.Pool) actionNotice {
	phase := p.Status.Phase
	progressing, _ := p.Status.Condition(v1.ConditionProgressing)
	// ReasonRotating is the routine replacement of old members, which no action starts.
	isComplete := progressing.Reason == v1.ReasonComplete || progressing.Reason == v1.ReasonRotating
	isObserved := p.Status.ObservedGeneration >= p.Metadata.Generation
	switch {
	case done == "delete" && phase == v1.PoolDeleting:
		return actionNotice{Text: "Deleting: the Pool will disappear once its members are deleted.", Lasting: done}
	case poolNotices[done] == "", phase == v1.PoolDeleting, phase == v1.PoolStalled, isComplete && isObserved:
		return actionNotice{}
	default:
		return actionNotice{Text: poolNotices[done], Lasting: done}
	}
}

// RefreshURL returns the URL from which the page at path refreshes itself.
func (n actionNotice) RefreshURL(path string) string {
	if n.Lasting == "" {
		return path
	}
	return path + "?done=" + n.Lasting
}
