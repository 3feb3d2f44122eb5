package runlink

// Denials splits a site's responses by whether their request took the exit that the site had served last. It leaves out
// the requests with a sticky id.
type Denials struct {
	SameExit  Responses `json:"sameExit,omitzero"`
	OtherExit Responses `json:"otherExit,omitzero"`
}

// Responses counts the requests that a site has served, and those to which it has denied access.
type Responses struct {
	Served int64 `json:"served,omitempty"`
	Denied int64 `json:"denied,omitempty"`
}

func (r *Responses) add(more Responses) {
	r.Served += more.Served
	r.Denied += more.Denied
}

// AddDenials adds to the Denials of a site.
func (t *Traffic) AddDenials(site string, more Denials) {
	if t.Denials == nil {
		t.Denials = map[string]Denials{}
	}
	site = keyWithin(t.Denials, site, maxSites)
	sum := t.Denials[site]
	sum.SameExit.add(more.SameExit)
	sum.OtherExit.add(more.OtherExit)
	t.Denials[site] = sum
}
