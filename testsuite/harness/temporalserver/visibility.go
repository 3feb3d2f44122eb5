package temporalserver

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// visibilityLimit is Temporal's default, in calls a second. It is also the burst. The development
// server raises it to 100.
const (
	visibilityLimit   = 10
	visibilitySetting = "frontend.namespaceRPS.visibility"
)

// ProductionSettings returns the arguments that make `temporal server start-dev` serve Visibility as a
// production server does: within visibilityLimit, and with its cache of search attributes.
func ProductionSettings() []string {
	return []string{
		"--dynamic-config-value", visibilitySetting + "=" + strconv.Itoa(visibilityLimit),
		"--dynamic-config-value", "system.forceSearchAttributesCacheRefreshOnRead=false",
	}
}

// VerifyVisibilityLimit returns an error unless the server enforces visibilityLimit. It calls the
// server without the SDK, which would retry the refused calls.
func VerifyVisibilityLimit(ctx context.Context, address, namespace string) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	service := workflowservice.NewWorkflowServiceClient(conn)
	err = checkLimit(func() error {
		_, err := service.CountWorkflowExecutions(ctx,
			&workflowservice.CountWorkflowExecutionsRequest{Namespace: namespace})
		return err
	})
	if err != nil {
		return err
	}
	return sleep.For(ctx, time.Second) // refills the burst
}

// checkLimit requires that some calls are refused, and that the others stay within the limit.
func checkLimit(call func() error) error {
	const calls = 20 * visibilityLimit
	accepted, start := 0, time.Now()
	for range calls {
		switch err := call(); {
		case err == nil:
			accepted++
		case status.Code(err) != codes.ResourceExhausted:
			return err
		}
	}
	elapsed := time.Since(start)
	if accepted == calls || float64(accepted) > visibilityLimit*(1+elapsed.Seconds()) {
		return fmt.Errorf("%s=%d is not in force: the server accepted %d of %d calls in %s",
			visibilitySetting, visibilityLimit, accepted, calls, elapsed.Round(time.Millisecond))
	}
	return nil
}
