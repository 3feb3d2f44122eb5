package gcefake

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// operation is a long-running operation.
// https://cloud.google.com/compute/docs/api/how-tos/api-requests-responses
type operation struct {
	key
	msg     *computepb.Operation
	failure *Failure // nil if it will succeed
	onDone  func(failed bool)
}

// operationSpec describes an operation to start.
type operationSpec struct {
	kind        string // insert, delete, setLabels
	target      key
	collection  string // the target's collection, such as instances
	id          *uint64
	minDuration time.Duration
	onDone      func(failure bool)
	failure     *Failure // overridden by an injected failure
}

// beginOperation starts an operation in its target's scope.
func (c *call) beginOperation(t operationSpec) *operation {
	op := c.newOperation(t)
	op.failure = t.failure
	if late := c.asyncFailure(); late != nil {
		op.failure = late
	}
	if id := c.query.Get("requestId"); id != "" {
		op.msg.ClientOperationId = &id
		c.requests[c.project+" "+id] = op
	}
	c.schedule(c.now.Add(c.pace.Pending), func() { c.start(op) })
	c.schedule(c.now.Add(max(c.pace.Pending+c.pace.Running, t.minDuration)), func() { c.finish(op) })
	return op
}

func (s *Server) newOperation(t operationSpec) *operation {
	id := s.nextID()
	name := fmt.Sprintf("operation-%d-%016x", s.now.UnixMilli(), *id)
	op := &operation{key: key{t.target.project, t.target.scope, name}, onDone: t.onDone}
	op.msg = &computepb.Operation{
		Kind: proto.String("compute#operation"), Id: id, Name: &name, OperationType: &t.kind,
		Status: computepb.Operation_PENDING.Enum(), Progress: proto.Int32(0), InsertTime: timestamp(s.now),
		User: proto.String("robot@" + t.target.project + ".iam.gserviceaccount.com"), TargetId: t.id,
		TargetLink: proto.String(t.target.link(t.collection)), SelfLink: proto.String(op.link("operations")),
	}
	if zone, ok := cutScope(t.target.scope, "zones/"); ok {
		op.msg.Zone = proto.String(host + "projects/" + t.target.project + "/zones/" + zone)
	}
	s.operations[op.key] = op
	return op
}

func (s *Server) start(op *operation) {
	if op.msg.GetStatus() == computepb.Operation_PENDING {
		op.msg.Status = computepb.Operation_RUNNING.Enum()
		op.msg.StartTime = timestamp(s.now)
	}
}

// finish completes op unless it is already DONE.
func (s *Server) finish(op *operation) {
	if op.msg.GetStatus() == computepb.Operation_DONE {
		return
	}
	s.start(op)
	op.msg.Status, op.msg.Progress = computepb.Operation_DONE.Enum(), proto.Int32(100)
	op.msg.EndTime = timestamp(s.now)
	if f := op.failure; f != nil {
		op.msg.Error, op.msg.HttpErrorStatusCode, op.msg.HttpErrorMessage = f.Error, &f.Code, &f.Message
	}
	if op.onDone != nil {
		op.onDone(op.failure != nil)
	}
	if s.pace.Retention > 0 {
		s.schedule(s.now.Add(s.pace.Retention), func() { delete(s.operations, op.key) })
	}
}

// abort fails op immediately.
func (s *Server) abort(op *operation, f Failure) {
	if op != nil && op.msg.GetStatus() != computepb.Operation_DONE {
		op.failure = &f
		s.finish(op)
	}
}

// getOperation handles get and wait, by name or numeric ID. Wait returns immediately, which the
// reference allows: it "might return after zero seconds".
// https://cloud.google.com/compute/docs/reference/rest/v1/zoneOperations/wait
func getOperation(c *call) (any, error) {
	if op, ok := c.operations[c.key()]; ok {
		return op.msg, nil
	}
	for k, op := range c.operations {
		if k.project == c.project && k.scope == c.scope && strconv.FormatUint(op.msg.GetId(), 10) == c.name {
			return op.msg, nil
		}
	}
	return nil, notFound(c.key().path("operations"))
}

func listOperations(c *call) (any, error) {
	var all []entry
	for k, op := range c.operations {
		if k.project == c.project && k.scope == c.scope {
			all = append(all, entry{k, op.msg})
		}
	}
	return c.list("compute#operationList", all)
}

// priorOperation returns the operation of an earlier call with the same requestId, or nil. The
// ID must be a non-zero UUID.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/insert
func (c *call) priorOperation() (*operation, error) {
	id := c.query.Get("requestId")
	if id == "" {
		return nil, nil
	}
	if !isUUID(id) || id == "00000000-0000-0000-0000-000000000000" {
		return nil, apiError(http.StatusBadRequest, "invalid",
			"Invalid value for field 'requestId': '%s'. Must be a valid UUID other than the zero UUID.", id)
	}
	return c.requests[c.project+" "+id], nil
}
