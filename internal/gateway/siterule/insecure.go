package siterule

func (e entry) checkInsecure() error {
	if v := e.source.Get("insecure"); v.Exists() && e.Insecure == nil {
		return v.Errorf("is empty; write true to accept any certificate from the site, or false to verify it")
	}
	return nil
}

// setInsecure sets e's insecure in r, if e has one.
func (e entry) setInsecure(r *Rule) {
	if e.Insecure == nil {
		return
	}
	r.InsecureBy = ""
	if *e.Insecure {
		r.InsecureBy = e.Match
	}
}

// IsInsecure reports whether the gateway accepts any certificate from the rule's hosts.
func (r *Rule) IsInsecure() bool { return r.InsecureBy != "" }

func insecureWarning(match string) string {
	hosts := "its hosts"
	if match == Any {
		hosts = "every site"
	}
	return "has insecure: true, so the gateway accepts any certificate from " + hosts +
		", and an exit could read and change those pages; remove it once it is no longer needed"
}
