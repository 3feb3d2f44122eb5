// Package crawljob is the example of docs/guides/temporal.md: a Temporal workflow that has a Pool for as long as it
// runs. Register its three functions with a worker of your own, in the fleet's Temporal namespace.
package crawljob

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Crawl fetches a page through a Pool of its own, and returns the page's status.
func Crawl(ctx workflow.Context, spec v1.PoolSpec, page string) (status int, err error) {
	name := "job-" + workflow.GetInfo(ctx).OriginalRunID[24:] // the random end of a UUID
	ctx = workflow.WithChildOptions(ctx, workflow.ChildWorkflowOptions{
		WorkflowID:               "pool/default/" + name,
		TaskQueue:                "egressfleet",
		ParentClosePolicy:        enums.PARENT_CLOSE_POLICY_REQUEST_CANCEL,
		WorkflowExecutionTimeout: time.Hour, // longer than the job; it ends the Pool if someone resets the job
	})
	pool := workflow.ExecuteChildWorkflow(ctx, "Pool", map[string]any{"spec": spec})

	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		TaskQueue:              workflow.GetInfo(ctx).TaskQueueName,
		StartToCloseTimeout:    5 * time.Minute,
		ScheduleToCloseTimeout: 20 * time.Minute,
		RetryPolicy:            &temporal.RetryPolicy{MaximumInterval: 10 * time.Second},
	})
	ready := workflow.ExecuteActivity(ctx, CheckReady, name)
	getError := func(f workflow.Future) { err = f.Get(ctx, nil) }
	workflow.NewSelector(ctx).AddFuture(ready, getError).AddFuture(pool, getError).Select(ctx)
	if err != nil { // such as an invalid spec, which fails the Pool
		return 0, err
	}

	err = workflow.ExecuteActivity(ctx, Fetch, name, page).Get(ctx, &status)
	return status, err
}

// CheckReady fails until the Pool is ready, so that Temporal retries it.
func CheckReady(ctx context.Context, name string) error {
	answer, err := activity.GetClient(ctx).QueryWorkflow(ctx, "pool/default/"+name, "", "status")
	if err != nil {
		return err
	}
	var pool v1.Pool
	if err := answer.Get(&pool.Status); err != nil {
		return err
	}
	if !pool.Settled() {
		return errors.New("the Pool is " + string(pool.Status.Phase))
	}
	return nil
}

// Fetch asks the gateway for the Pool's exits. It reads the token itself, to keep that out of the history.
func Fetch(ctx context.Context, name, page string) (status int, _ error) {
	login := url.UserPassword("pool-"+name, os.Getenv("GATEWAY_TOKEN"))
	gateway := &url.URL{Scheme: "http", User: login, Host: os.Getenv("GATEWAY_ADDRESS")}
	client := http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(gateway)}}
	defer client.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, page, nil)
	if err != nil {
		return 0, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}
