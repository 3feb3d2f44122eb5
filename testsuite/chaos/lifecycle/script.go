package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// kind is the type of a client operation.
type kind string

const (
	kindCreate  kind = "create"
	kindChange  kind = "change"
	kindReplace kind = "replace"
	kindHold    kind = "hold"
	kindResume  kind = "resume"
	kindDelete  kind = "delete"
)

// operation is one client request, sent after a pause. Retries reuse RequestID.
type operation struct {
	Kind      kind
	Spec      v1.ProxySpec // for create and change
	RequestID string
	After     time.Duration
	Renew     bool // request continue-as-new first
}

const (
	minPause, maxPause = 200 * time.Millisecond, 4 * time.Second
	firstPort, ports   = 3128, 100
)

// script plans a valid sequence of n operations for one proxy. The first is a create within the
// first half of phase.
func script(name string, n int, phase time.Duration, random *rand.Rand) []operation {
	out := make([]operation, 0, n)
	exists, held := false, false
	for i := range n {
		op := operation{Kind: nextKind(exists, held, random), RequestID: fmt.Sprintf("%s-%d", name, i)}
		op.After = minPause + time.Duration(random.Int64N(int64(maxPause-minPause)))
		if i == 0 {
			op.After = time.Duration(random.Int64N(int64(phase / 2)))
		}
		op.Renew = i > 0 && random.IntN(5) == 0
		switch op.Kind {
		case kindCreate:
			exists, held, op.Spec = true, false, randomSpec(random)
		case kindChange:
			op.Spec = randomSpec(random)
		case kindHold, kindResume:
			held = !held
		case kindDelete:
			exists = false
		case kindReplace:
		}
		out = append(out, op)
	}
	return out
}

func nextKind(exists, held bool, random *rand.Rand) kind {
	n := random.IntN(100)
	switch {
	case !exists:
		return kindCreate
	case n < 40:
		return kindChange
	case n < 60:
		return kindReplace
	case n < 80 && held:
		return kindResume
	case n < 80:
		return kindHold
	default:
		return kindDelete
	}
}

func randomSpec(random *rand.Rand) v1.ProxySpec {
	return v1.ProxySpec{
		Provider:  providerName,
		Port:      firstPort + random.IntN(ports),
		Placement: v1.Placement{Zone: zones[random.IntN(len(zones))]},
		CloudInit: v1.CloudInit{Inline: fmt.Sprintf("#cloud-config\n# %d\n", random.IntN(ports))},
	}
}
