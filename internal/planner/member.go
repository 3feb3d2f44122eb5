package planner

// Member is the record of one member.
type Member struct {
	Observation
	Created int64 `json:"created"` // Unix time
	// Retire is why the planner will replace the member although its spec is current.
	Retire Cause `json:"retire,omitempty"`
	// Leaving is set once the planner has decided to delete the member, and DeleteSent once the
	// member has been told.
	Leaving    bool  `json:"leaving,omitempty"`
	DeleteSent bool  `json:"deleteSent,omitempty"`
	AppliedAt  int64 `json:"appliedAt,omitempty"` // Unix time of an apply that has not shown yet
	// Hurried is set once the member may no longer wait for responses (round.hurryDrains).
	Hurried bool `json:"hurried,omitempty"`
	// ToldAt is the Unix time of a delete that has not shown yet, and Unanswered is set once it is overdue.
	ToldAt     int64 `json:"toldAt,omitempty"`
	Unanswered bool  `json:"unanswered,omitempty"`
	// Banned is set while rotation.maxBans sites have banned the member's exit. Unlike CauseBanned, it
	// is also set on a member that is due for replacement for another cause.
	Banned bool `json:"banned,omitempty"`
	// Doubted is set on the one member that is replaced while none responds (round.checkDoubts).
	Doubted bool `json:"doubted,omitempty"`

	Stage Stage `json:"stage,omitempty"`
	// ReadyAt is the Unix time since which the member has been ready and listed, or zero.
	ReadyAt int64 `json:"readyAt,omitempty"`
	// DownAt is the Unix time at which a member that has served went down. Only an established
	// member resets it by recovering, so that a new one cannot flap for ever.
	DownAt int64 `json:"downAt,omitempty"`
	// Lost is set while a member that has served is not expected to recover, and Stranded if most of
	// its entry is down as well.
	Lost     bool `json:"lost,omitempty"`
	Stranded bool `json:"stranded,omitempty"`

	Failed bool `json:"failed,omitempty"` // it has been Failing since it was last Ready
	Trial  bool `json:"trial,omitempty"`  // it tests whether a failing entry has recovered
	Repair bool `json:"repair,omitempty"` // it was created from Target.Fallback
	// Retry marks a trial that a wake-up or scale-up has started. The Pool is not Stalled while it
	// starts, or "scale --wait" would give up before the trial's result.
	Retry bool `json:"retry,omitempty"`
	// MaybeCreated is set after a transient error, which may hide an instance that the backend created.
	MaybeCreated bool `json:"maybeCreated,omitempty"`

	// ExitChecked is set when the member is first Ready, and ExitChanged from a later change of its
	// exit until the next check. ExitReused is set if it stays despite an exit that was banned or
	// just released.
	ExitChecked bool `json:"exitChecked,omitempty"`
	ExitChanged bool `json:"exitChanged,omitempty"`
	ExitReused  bool `json:"exitReused,omitempty"`
}

// Stage is how far a member has ever come. The values are serialised.
type Stage int

// The stages, in order.
const (
	StageNew         Stage = iota // it has never been ready
	StageServed                   // it has been ready, and listed for the gateways
	StageEstablished              // it has stayed so for rollout.minReady, and passed a probe
)

// Cause is why a member is replaced or deleted. The values are serialised and shown to users.
type Cause string

// The causes.
const (
	CauseTemplate   Cause = "the template or a secret changed"
	CauseRotate     Cause = "rotate request"
	CauseAge        Cause = "maxAge"
	CauseRetiring   Cause = "bad health or bans"
	CauseBanned     Cause = "maxBans"
	CauseDown       Cause = "did not recover"
	CauseBlocking   Cause = "down while other members are due"
	CauseDoubted    Cause = "no member responds to its probes"
	CauseExit       Cause = "reused exit IP"
	CauseRebalance  Cause = "rebalancing"
	CauseFailed     Cause = "did not become ready"
	CauseRepair     Cause = "a repair needs its room"
	CauseScaledDown Cause = "scaled down"
	CauseSurplus    Cause = "no longer needed"
)

// Changing reports whether the member's state is expected to change soon.
func (m *Member) Changing() bool { return m.starting() || m.departing() }

// live reports whether the member is meant to stay for now.
func (m *Member) live() bool { return !m.Leaving && m.State != Deleting }

// departing reports whether the member drains, or is being deleted without an error.
func (m *Member) departing() bool { return !m.live() && !m.undeletable() }

func (m *Member) undeletable() bool { return m.deleteProblem() != "" }

// deleteProblem returns why the member's deletion is stuck, or "".
func (m *Member) deleteProblem() string {
	switch {
	case m.State == Deleting:
		return m.Problem
	case m.Unanswered:
		return "its workflow does not answer"
	default:
		return ""
	}
}

// unfit reports whether the member is thought to be of no use to clients, although it may be ready.
func (m *Member) unfit() bool { return m.Banned || m.Retiring || m.Doubted }

func (m *Member) served() bool { return m.Stage >= StageServed }

func (m *Member) established() bool { return m.Stage == StageEstablished }

// ready reports whether the gateways can use the member.
func (m *Member) ready() bool { return m.live() && m.State == Ready && m.ReadyAt != 0 }

// unlisted reports whether the member works, but the gateways cannot know of it yet.
func (m *Member) unlisted() bool { return m.live() && m.State == Ready && m.ReadyAt == 0 }

func (m *Member) held() bool { return m.live() && m.State == Held }

// down reports whether a member that has served is out of service, other than by a hold.
func (m *Member) down() bool { return m.live() && m.served() && m.State != Ready && m.State != Held }

// starting reports whether the member can be expected to become ready.
func (m *Member) starting() bool {
	comingUp := m.live() && !m.Failed && (m.State == Unobserved || m.State == Starting)
	return m.unlisted() || comingUp
}

// failed reports whether a new member is not expected to become ready.
func (m *Member) failed() bool { return m.live() && m.Failed && !m.served() && m.State != Held }

// mayHaveInstance is false only for a member whose creates were all refused.
func (m *Member) mayHaveInstance() bool { return !m.Vacant || m.MaybeCreated }
