package gateway

import "time"

// The figures that the gateway's pages in docs/reference promise. The parts of the gateway keep theirs private.
const (
	maxAttempts           = 3
	maxTries              = 10
	failureThreshold      = 3
	minBackoff            = 2 * time.Second
	maxBackoff            = 2 * time.Minute
	outageGrace           = time.Minute
	sitesConfirmation     = time.Minute
	minUnserved           = 10 * time.Second
	newPoolTimeout        = 4 * time.Second
	minIdleTime           = 500 * time.Millisecond
	leaveGrace            = 10 * time.Second
	refusalsToInvestigate = 3
	lossesToBan           = 7
	listProbeInterval     = 5 * time.Minute
	listProbesPerSecond   = 10
)

// Internal bounds that tests go beyond.
const (
	maxChecks     = 64
	maxRefusals   = 64
	maxEarlyBytes = 16 << 10
)
