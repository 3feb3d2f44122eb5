package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/workflow"
	"pgregory.net/rapid"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// TestProxy_Model runs random edits and faults against the workflow. At all times there
// is at most one instance and the published endpoint matches it. Once the faults end, the
// instance converges on the spec, and none is left when the workflow closes.
//
// To search further: go test -run Model -rapid.seed 7 -rapid.checks 5000
func TestProxy_Model(t *testing.T) {
	if seed := flag.Lookup("rapid.seed").Value; seed.String() == "0" {
		require.NoError(t, seed.Set("1"))
	}
	require.NoError(t, flag.Set("rapid.nofailfile", "true"))
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		m := newModel(t, rt)
		in := Input{Spec: m.spec}
		if rapid.Bool().Draw(rt, "adopted") {
			in.UID = "adopted-uid"
		}
		// Most faults need a create in trouble, so start with a fault in place.
		drawFault(rt, providers.OpCreate).do(m)
		m.run(in, append(rapid.SliceOfN(rapid.Custom(drawStep), 1, 12).Draw(rt, "steps"), finalSteps()...))
		if m.listFailed && m.getFailed { // with both refused, the contract lets an accepted Delete end the workflow
			m.backend.FinishDeletes()
		}
		assert.Empty(rt, m.backend.Instances(), "instances left after the workflow closed")
		assert.False(rt, m.doubled.Load(), "two instances existed at once")
	})
}

// model tracks the desired state and the injected faults across runs.
type model struct {
	*fixture
	rt         *rapid.T
	contents   map[string]string // by secret name
	updates    int
	deleted    bool
	listFailed bool
	getFailed  bool
	// mayBeGone is set once an instance can vanish without the workflow's knowledge.
	mayBeGone bool
	doubled   atomic.Bool
}

func newModel(t *testing.T, rt *rapid.T) *model {
	t.Helper()
	var opts []fake.Option
	if rapid.Bool().Draw(rt, "slow delete") {
		opts = append(opts, fake.WithSlowDelete())
	}
	m := &model{fixture: buildFixture(t, opts...), rt: rt, contents: map[string]string{}}
	m.spec = rapid.Custom(drawSpec).Draw(rt, "spec")
	m.heal()
	return m
}

type step struct {
	name  string
	delay time.Duration
	do    func(*model)
}

func (s step) GoString() string { return fmt.Sprintf("after %s: %s", s.delay, s.name) }

func oneOf[T any](rt *rapid.T, values ...T) T { return rapid.SampledFrom(values).Draw(rt, "") }

func drawSpec(rt *rapid.T) v1.ProxySpec {
	return v1.ProxySpec{
		Provider: "fake", Port: oneOf(rt, 3128, 8080), Placement: v1.Placement{Zone: oneOf(rt, "", fake.Elsewhere)},
		CloudInit: oneOf(rt,
			v1.CloudInit{SecretRef: &v1.SecretRef{Name: "a", Key: "k"}},
			v1.CloudInit{SecretRef: &v1.SecretRef{Name: "b", Key: "k"}},
			v1.CloudInit{Inline: "#inline"}),
		DrainTimeout: oneOf[v1.Duration](rt, "", "90s"),
	}
}

func drawFault(rt *rapid.T, op string) step {
	class := oneOf(rt, providers.ErrTransient, providers.ErrPermanent, providers.ErrQuotaExceeded)
	return oneOf(rt,
		step{name: "lose responses of " + op, do: func(m *model) { m.after(op, fake.Failing(providers.ErrTransient)) }},
		step{name: fmt.Sprint(op, " fails once: ", class), do: func(m *model) { m.fail(op, fake.Once(class)) }},
		step{name: fmt.Sprint(op, " fails: ", class), do: func(m *model) { m.fail(op, fake.Failing(class)) }})
}

func drawStep(rt *rapid.T) step {
	spec, secret, content := drawSpec(rt), oneOf(rt, "a", "b"), oneOf(rt, "#one", "#two", "")
	text, _ := json.Marshal(spec)
	s := oneOf(rt,
		step{name: "apply " + string(text), do: func(m *model) {
			m.spec = spec
			m.send(UpdateApply, ApplyInput{Spec: spec})
		}},
		drawFault(rt, oneOf(rt, providers.OpGet, providers.OpCreate, providers.OpDelete, providers.OpList)),
		step{name: "heal", do: (*model).heal},
		step{name: fmt.Sprintf("write %q to secret %s", content, secret), do: func(m *model) {
			m.write(secret, content)
			m.SignalWorkflow(SignalHint, Hint{Secret: true})
		}},
		step{name: "continue as new", do: func(m *model) { m.SignalWorkflow(SignalHint, Hint{Renew: true}) }},
		step{name: "false NotFound", do: func(m *model) { m.fail(providers.OpGet, fake.Once(providers.ErrNotFound)) }},
		step{name: "replace", do: func(m *model) { m.send(UpdateReplace, ReplaceInput{}) }},
		step{name: "force replace", do: func(m *model) { m.send(UpdateReplace, ReplaceInput{Force: true}) }},
		step{name: "retry", do: func(m *model) { m.send(UpdateRetry, ReasonInput{}) }},
		step{name: "lose the instance", do: (*model).loseInstance},
		step{name: "delete", do: (*model).delete})
	// The odd milliseconds keep steps from coinciding with the workflow's timers.
	s.delay = oneOf(rt, 200*time.Second, 7*time.Second, 40*time.Second, 6*time.Minute) + 13*time.Millisecond
	return s
}

// finalSteps end all faults, expect convergence and delete the proxy.
func finalSteps() []step {
	settle := step{"settle", 4 * time.Minute, func(m *model) { m.heal(); m.send(UpdateRetry, ReasonInput{}) }}
	return []step{
		settle, settle, settle, settle,
		{"expect convergence", 4 * time.Minute, (*model).checkConverged},
		{"delete", time.Second, (*model).delete},
		{"finish the delete, after its drain", 2 * time.Minute, (*model).heal},
		{"expect the end", time.Hour, func(m *model) {
			m.rt.Errorf("the workflow did not close: %+v", m.status())
			m.send(UpdateDelete, DeleteInput{SkipCleanup: true, Reason: "end of test"})
		}},
	}
}

// run executes the steps, across continue-as-new, until the workflow closes.
func (m *model) run(in Input, steps []step) {
	for {
		var at time.Duration
		for _, s := range steps {
			at += s.delay
			m.at(at, func() { steps = steps[1:]; m.checkEndpoint(); s.do(m) })
		}
		m.ExecuteWorkflow(WorkflowType, in)
		next, continued := errors.AsType[*workflow.ContinueAsNewError](m.GetWorkflowError())
		if !continued {
			require.NoError(m.rt, m.GetWorkflowError())
			return
		}
		in = Input{}
		require.NoError(m.rt, converter.GetDefaultDataConverter().FromPayloads(next.Input, &in))
		now := m.Now()
		m.newRun()
		m.SetStartTime(now)
	}
}

// send sends an update. The workflow may refuse it, for example while it is deleting.
func (m *model) send(name string, arg any) {
	m.updates++
	m.UpdateWorkflow(name, strconv.Itoa(m.updates), &sdktest.TestUpdateCallback{
		OnAccept: func() {}, OnReject: func(error) {}, OnComplete: func(any, error) {},
	}, arg)
}

func (m *model) delete() {
	m.deleted = true
	m.send(UpdateDelete, DeleteInput{})
}

func (m *model) write(secret, content string) {
	m.contents[secret] = content
	m.writeSecret(secret, content)
}

func (m *model) loseInstance() {
	for _, i := range m.backend.Instances() {
		m.mayBeGone = true
		m.backend.Lose(i.ID)
	}
	m.SignalWorkflow(SignalHint, Hint{})
}

func (m *model) fail(op string, hook fake.Hook) {
	// A refused retry hides that an earlier attempt of the same Delete succeeded.
	m.mayBeGone = m.mayBeGone || op == providers.OpDelete
	m.listFailed = m.listFailed || op == providers.OpList
	m.getFailed = m.getFailed || op == providers.OpGet
	m.backend.Before(op, hook)
}

// after runs hook once the backend has acted, and counts the instances first.
func (m *model) after(op string, hook fake.Hook) {
	m.listFailed = m.listFailed || op == providers.OpList
	m.getFailed = m.getFailed || op == providers.OpGet
	m.backend.After(op, func(ctx context.Context) error {
		if len(m.backend.Instances()) > 1 {
			m.doubled.Store(true)
		}
		return hook(ctx)
	})
}

func (m *model) heal() {
	m.backend.Heal()
	m.backend.FinishDeletes()
	m.after(providers.OpCreate, func(context.Context) error { return nil })
	for _, secret := range []string{"a", "b"} {
		if m.contents[secret] == "" {
			m.write(secret, "#"+secret)
		}
	}
}

// checkEndpoint compares the published endpoint with the instance's own spec mark. It
// returns that mark, or the zero one if no instance is published.
func (m *model) checkEndpoint() (mark specMark) {
	status, instances := m.status(), m.backend.Instances()
	endpoint, published := v1.EndpointOf(v1.Proxy{Spec: m.spec, Status: status})
	assert.False(m.rt, published && status.Draining(), "a draining instance is published")
	if !published || len(instances) > 1 {
		return mark
	}
	if len(instances) == 0 || instances[0].Deleting {
		assert.True(m.rt, m.mayBeGone, "a deleted instance is published: %+v", status)
		return mark
	}
	assert.NoError(m.rt, json.Unmarshal([]byte(instances[0].SpecMark), &mark))
	assert.Equal(m.rt, instances[0].IP, endpoint.IP)
	assert.Equal(m.rt, mark.Port, endpoint.Port)
	assert.Equal(m.rt, mark.Placement.Zone, endpoint.Zone)
	assert.Equal(m.rt, mark.SpecHash, status.SpecHash)
	return mark
}

func (m *model) checkConverged() {
	assert.False(m.rt, m.deleted, "the workflow is still running after its delete")
	content := m.spec.CloudInit.Inline
	if ref := m.spec.CloudInit.SecretRef; ref != nil {
		content = m.contents[ref.Name]
	}
	assert.Equal(m.rt, SpecHash(m.spec, v1.Digest([]byte(content))), m.checkEndpoint().SpecHash, "%+v", m.status())
	assert.True(m.rt, m.proxy().Settled())
}
