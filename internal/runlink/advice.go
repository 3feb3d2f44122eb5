package runlink

// The advice that both the gateway and the run give about the command's clients.
const (
	// ClientsHelp prints what each client needs.
	ClientsHelp = `"egressfleet help clients"`
	TrustAdvice = "let it trust the CA in $EGRESSFLEET_CA, as " + ClientsHelp + " shows"
)

// PrivateTarget is the key in Traffic.Rejections of the requests whose Loss IsPrivate.
const PrivateTarget = "the target is a private address; add it to --no-proxy, if you mean to reach it directly"
