package worker

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// readyTimeout is shorter than the usual health check timeouts.
const readyTimeout = 3 * time.Second

// newReadyCommand returns a readiness check for container images that have no shell or curl.
func newReadyCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use: "ready", Args: cobra.NoArgs,
		Short: "Exit 0 if the worker with this configuration is ready, and 1 otherwise",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.Load(cmd.Flags(), file)
			if err != nil {
				return lifecycle.Usage(err)
			}
			return checkReady(cmd.Context(), cfg.Metrics)
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "configuration file, in YAML")
	config.AddFlags(cmd.Flags())
	return cmd
}

// checkReady requests /readyz from the metrics listener at addr.
func checkReady(ctx context.Context, addr config.Listen) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	host := addr.Host
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	url := "http://" + net.JoinHostPort(host, strconv.Itoa(addr.Port)) + "/readyz"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return nil
}
