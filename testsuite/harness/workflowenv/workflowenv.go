// Package workflowenv creates Temporal test environments that tolerate a busy machine.
package workflowenv

import (
	"time"

	"go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/worker"
)

// timeout replaces the SDK's limits of 1 s per workflow task and 3 s per test, which healthy
// tests exceed under load.
const timeout = 30 * time.Second

// New applies options to a test suite and returns a workflow environment from it.
func New(options ...func(*testsuite.WorkflowTestSuite)) *testsuite.TestWorkflowEnvironment {
	var suite testsuite.WorkflowTestSuite
	for _, apply := range options {
		apply(&suite)
	}
	env := suite.NewTestWorkflowEnvironment()
	env.SetTestTimeout(timeout)
	env.SetWorkerOptions(Options(worker.Options{}))
	return env
}

// Options returns o with the longer deadlock detection timeout.
func Options(o worker.Options) worker.Options {
	o.DeadlockDetectionTimeout = timeout
	return o
}
