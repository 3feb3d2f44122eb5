// Package fleet is the typed client for an installation's workflows. The API, the CLI and the
// workers start, update, signal and query proxies through it.
package fleet

import (
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/api/fleet/internal/watch"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// updateTimeout bounds an update or query, unless the caller's deadline is earlier.
const updateTimeout = 8 * time.Second

// maxConcurrentUpdates limits this client's in-flight updates per workflow. The server allows
// ten, and rejects an eleventh with an error that aborts the other ten, so retrying callers can
// livelock (seen on server 1.29.1). Two API processes together stay below the limit.
const maxConcurrentUpdates = 4

// Client operates on the workflows of one installation. It is safe for concurrent use.
type Client struct {
	*schedules.Manager

	temporal     client.Client
	installation string
	taskQueue    string
	updates      *keysem.Semaphore
	reader       *visibility.Reader
	cache        *watch.Cache
	bans         *banCache
}

func (c *Client) onOwnQueue() string { return visibility.OnQueue(c.taskQueue) }

// Option configures a Client.
type Option func(*Client)

// WithTaskQueue overrides the task queue on which workflows start.
func WithTaskQueue(name string) Option {
	return func(c *Client) { c.taskQueue, c.Manager = name, schedules.NewManager(c.temporal, name) }
}

// WithDataConverter sets the converter for memos. It must match the Temporal client's.
func WithDataConverter(dc converter.DataConverter) Option {
	return func(c *Client) { c.reader.Converter = dc }
}

// WithLag sets the Visibility delay that Follow tolerates. The default is one minute.
func WithLag(d time.Duration) Option {
	return func(c *Client) { c.cache.Lag = d }
}

// New returns a Client. The caller remains responsible for closing c.
func New(c client.Client, installation string, opts ...Option) *Client {
	reader := visibility.NewReader(c)
	fleet := &Client{
		temporal: c, installation: installation, taskQueue: proxy.TaskQueue,
		updates: keysem.New(maxConcurrentUpdates), reader: reader, cache: watch.NewCache(reader),
		Manager: schedules.NewManager(c, proxy.TaskQueue), bans: newBanCache(),
	}
	for _, opt := range opts {
		opt(fleet)
	}
	return fleet
}
