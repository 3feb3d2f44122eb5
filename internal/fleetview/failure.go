package fleetview

// Failure returns the error of the latest refresh, or nil if it succeeded or none has ended.
func (v *View) Failure() error {
	if last := v.lastAttempt.Load(); last != nil {
		return last.err
	}
	return nil
}
