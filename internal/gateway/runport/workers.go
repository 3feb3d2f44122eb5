package runport

// Workers returns runlink.Traffic.Workers. It is a placeholder for the method in patience.go.
func (*Port) Workers() int { return 0 }
