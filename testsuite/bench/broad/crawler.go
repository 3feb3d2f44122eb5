package broad

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// CrawlerCommand is the subcommand that runs CrawlerMain.
const CrawlerCommand = "crawl-broad"

const (
	requestTimeout = 30 * time.Second
	// maxRequests bounds the requests for one page, which follow redirects and repeat a 429.
	maxRequests = 4
)

// crawlOrder tells the crawler what to do.
type crawlOrder struct {
	Web    web
	AtOnce int
	// Exits makes the crawler polite by itself. Without them, it uses the proxy of its environment.
	Exits   []string
	LogFile string // receives a crawlLog
}

// crawlLog is what the crawler has seen.
type crawlLog struct {
	Seconds float64
	// Failures has the error of each page that the crawler has not got, by its URL.
	Failures map[string]string
}

// CrawlerMain crawls a web. It asks each host for its first page, then each for its second, and so on. Its one argument
// is a crawlOrder in JSON.
func CrawlerMain(ctx context.Context, args []string, _ io.Writer) error {
	var order crawlOrder
	if err := json.Unmarshal([]byte(args[0]), &order); err != nil {
		return err
	}
	c := newCrawler(order)
	log := crawlLog{Failures: map[string]string{}}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(order.AtOnce)
	start := time.Now()
	for page := range pagesPerHost {
		for number := range order.Web.Hosts {
			group.Go(func() error {
				address := order.Web.host(number).page(page)
				if err := c.crawl(ctx, address); err != nil {
					mu.Lock()
					defer mu.Unlock()
					log.Failures[address] = err.Error()
				}
				return ctx.Err()
			})
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	log.Seconds = time.Since(start).Seconds()
	text, err := json.Marshal(log)
	return errors.Join(err, os.WriteFile(order.LogFile, text, 0o600))
}

type crawler struct {
	transport *http.Transport
	manners   *manners // nil behind a gateway
	// sellerPages has those that a redirect has led to. Like Scrapy, the crawler fetches no URL twice.
	sellerPages sync.Map
}

func newCrawler(order crawlOrder) *crawler {
	c := &crawler{transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true,
		// All http:// URLs share the connections to the proxy.
		MaxIdleConnsPerHost: order.AtOnce,
	}}
	if len(order.Exits) > 0 {
		c.manners = &manners{send: c.send}
		c.transport.Proxy = func(r *http.Request) (*url.URL, error) {
			return url.Parse(order.Exits[len(r.URL.Host)%len(order.Exits)])
		}
	}
	return c
}

// answer is the part of a response that the crawler needs.
type answer struct {
	status   int
	location string
	body     []byte
}

func (c *crawler) send(ctx context.Context, address string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return answer{}, err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return answer{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return answer{status: resp.StatusCode, location: resp.Header.Get("Location"), body: body}, err
}

// crawl returns nil if it has got the page.
func (c *crawler) crawl(ctx context.Context, address string) error {
	get := c.send
	if c.manners != nil {
		get = c.manners.get
	}
	for range maxRequests {
		a, err := get(ctx, address)
		switch {
		case err != nil:
			return err
		case a.status == http.StatusOK && len(a.body) == pageBytes:
			return nil
		case a.status == http.StatusFound:
			if _, isSeen := c.sellerPages.LoadOrStore(a.location, true); isSeen {
				return nil
			}
			address = a.location
		case a.status == http.StatusMovedPermanently:
			address = a.location
		case a.status != http.StatusTooManyRequests:
			return fmt.Errorf("%d %.300s", a.status, a.body)
		}
	}
	return errors.New("too many requests for one page")
}
