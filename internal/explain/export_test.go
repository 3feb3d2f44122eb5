package explain

// ReasonTexts exposes the table for comparison with api/v1.
func ReasonTexts() map[string]map[string]reasonText { return reasonTexts() }

// PoolReasonTexts is ReasonTexts for Pools.
func PoolReasonTexts() map[string]map[string]reasonText { return poolReasonTexts() }

// MemberFailure returns the text of a reason that a Pool takes from its members.
func MemberFailure(reason string) (reasonText, bool) { return memberFailure(reason) }

// ReasonText lets the generator of the reference page read the tables.
type ReasonText = reasonText

func (r reasonText) Why() string { return r.why }

func (r reasonText) Help() string { return r.help }
