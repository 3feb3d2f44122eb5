package gcefake

// deleteInstance handles instances.delete. A repeated delete starts another operation, which
// fails with 404 once the instance is gone.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/delete
func deleteInstance(c *call) (any, error) {
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	i, err := c.find()
	if err != nil {
		return nil, err
	}
	if i.msg.GetDeletionProtection() {
		return nil, Captured("delete-400-protected")
	}
	i.deletes++
	if err := c.checkDeleteStorm(i); err != nil {
		return nil, err
	}
	t := operationSpec{
		kind: "delete", target: i.key, collection: "instances", id: i.msg.Id,
		minDuration: c.pace.Stopping + c.pace.Deprovisioning,
	}
	if i.deletes > 1 {
		failure := Failed("op-delete-404", c.project, c.zone(), c.name)
		t.failure = &failure
		return c.beginOperation(t).msg, nil
	}
	previousStatus := i.msg.GetStatus()
	t.onDone = func(failed bool) { c.finishDelete(i, failed, previousStatus) }
	op := c.beginOperation(t)
	if i.insert != nil && op.failure == nil {
		c.abort(i.insert, Failed("op-insert-409-deleted", "", "", ""))
	}
	c.beginDelete(i)
	return op.msg, nil
}

// beginDelete moves an instance through STOPPING and DEPROVISIONING.
func (s *Server) beginDelete(i *instance) {
	i.generation++
	i.setStatus(Stopping)
	s.scheduleStep(i, s.pace.Stopping, func() {
		i.setStatus(Deprovisioning)
		s.updateExternalIP(i)
	})
}

// finishDelete removes the instance, or restores its status if the operation failed.
func (s *Server) finishDelete(i *instance, failed bool, previousStatus string) {
	if failed {
		i.generation++
		i.deletes = 0
		i.setStatus(previousStatus)
		s.updateExternalIP(i)
		return
	}
	s.remove(i)
}

// remove deletes an instance and its autoDelete disks, and detaches the others.
// https://cloud.google.com/compute/docs/disks/modify-persistent-disk
func (s *Server) remove(i *instance) {
	if s.resources.instances[i.key] != i {
		return
	}
	delete(s.resources.instances, i.key)
	s.recordHistory(i, false)
	for _, attached := range i.msg.GetDisks() {
		k := key{i.project, i.scope, base(attached.GetSource())}
		d, ok := s.resources.disks[k]
		switch {
		case !ok:
		case attached.GetAutoDelete() && !s.leavesDisks:
			delete(s.resources.disks, k)
		default:
			d.msg.Users = nil
			d.msg.LastDetachTimestamp = timestamp(s.now)
		}
	}
}
