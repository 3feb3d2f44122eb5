package inputs

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

const installation = "bench"

func all() []input {
	return []input{
		{"labels", 1, labels},
		{"site rules", 50, siteRules},
		{"tokens", 50, tokens},
		{"providers", 5, providersFile},
		{"objects in a manifest", 100, manifest},
		{"instances in a listing", 50, listing},
		{"rules in robots.txt", 100, robotsFile},
		{"headers of a response", 30, headers},
	}
}

// numbered returns n copies of text, with each copy's number in place of every #.
func numbered(n int, text string) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(strings.ReplaceAll(text, "#", fmt.Sprintf("%05d", i)))
	}
	return all.String()
}

func (f *fixture) write(text string) (path string, _ error) {
	file, err := os.CreateTemp(f.dir, "*.yaml")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(text)
	return file.Name(), errors.Join(err, file.Close())
}

func checkCount(got, want int) error {
	if got != want {
		return fmt.Errorf("read %d items instead of %d", got, want)
	}
	return nil
}

func labels(_ *fixture, n int) (work, error) {
	pairs := strings.TrimSuffix(numbered(n, `"example.com/key-#": "value-#",`), ",")
	text := []byte(`{"metadata": {"namespace": "default", "name": "a", "labels": {` + pairs + `}},
		"spec": {"provider": "local", "port": 3128}}`)
	return func(context.Context) error {
		var p v1.Proxy
		if err := json.Unmarshal(text, &p); err != nil {
			return err
		}
		return errors.Join(speccheck.Proxy(p), checkCount(len(p.Metadata.Labels), n))
	}, nil
}

func siteRules(_ *fixture, n int) (work, error) {
	text := numbered(n/2, "- {match: shop-#.example, rate: 30/min}\n- {match: cdn.shop-#.example, rate: 5/s}\n")
	return func(context.Context) error {
		rules, err := siterule.Parse(text, nil)
		return errors.Join(err, checkCount(len(rules), n), checkCount(len(rules.Warnings()), 0))
	}, nil
}

func tokens(f *fixture, n int) (work, error) {
	hash := strings.Repeat("a", 59) + "#"
	path, err := f.write("tokens:\n" + numbered(n, "  - {name: token-#, sha256: "+hash+", scopes: [gateway]}\n"))
	return func(context.Context) error {
		_, err := access.Open(path, nil, nil)
		return err
	}, err
}

func providersFile(f *fixture, n int) (work, error) {
	const entry = "  - {name: gcp-#, type: gcp, gcp: {project: project-#, zones: [us-central1-a], " +
		"endpoint: 'http://127.0.0.1:1', insecureNoAuthentication: true}}\n"
	path, err := f.write("providers:\n" + numbered(n, entry))
	factory := registry.NewFactory(gcp.Type,
		func(ctx context.Context, env registry.Env, config gcp.Config) (*gcp.Provider, error) {
			return gcp.New(ctx, env.Name, env.Installation, config)
		})
	return func(ctx context.Context) error {
		entries, err := registry.LoadFile(path)
		if err != nil {
			return err
		}
		set, err := registry.Build(ctx, registry.Options{ // it contacts no backend
			Installation: installation, Entries: entries, Factories: []registry.Factory{factory},
		})
		if err != nil {
			return err
		}
		return errors.Join(set.Close(), checkCount(len(entries), n))
	}, err
}

// manifest runs the CLI, because only that can import the parser. The last object repeats the first, so "apply" ends
// when it has read and checked them all, before it connects to Temporal.
func manifest(f *fixture, n int) (work, error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	const object = "---\nmetadata: {name: proxy-#, labels: {team: shop}}\nspec: {provider: local, port: 3128}\n"
	path, err := f.write(numbered(n-1, object) + numbered(1, object))
	return func(ctx context.Context) error {
		//nolint:gosec // the program that make has built
		cmd := exec.CommandContext(ctx, filepath.Join(root, "bin", "egressfleet"), "apply", "-f", path)
		cmd.Dir = f.dir
		cmd.Env = []string{"TEMPORAL_ADDRESS=127.0.0.1:1", "TEMPORAL_CONFIG_FILE=" + os.DevNull}
		out, err := cmd.CombinedOutput()
		if !strings.Contains(string(out), fmt.Sprintf("document %d: metadata.name", n)) {
			return errors.Join(err, fmt.Errorf("the last object was not reached: %s", out))
		}
		return nil
	}, err
}

// listing serves pages that were written in advance, so that nearly all the CPU time is the provider's.
func listing(f *fixture, n int) (work, error) {
	const pageSize, userDataBytes = 100, 7 << 10
	instance := fmt.Sprintf(`{"name": "proxy-PAGE-#", "status": "RUNNING", "labels": {%q: %q, %q: %q},
		"metadata": {"items": [{"key": "user-data", "value": %q}]}},`,
		providers.MarkManaged, providers.MarkManagedYes, providers.MarkInstallation, installation,
		strings.Repeat("a", userDataBytes))
	pages := map[string]string{}
	token := ""
	for first := 0; first < n; first += pageSize {
		next := ""
		if first+pageSize < n {
			next = strconv.Itoa(first + pageSize)
		}
		items := numbered(min(pageSize, n-first), strings.ReplaceAll(instance, "PAGE", strconv.Itoa(first)))
		pages[token] = fmt.Sprintf(`{"items": {"zones/us-central1-a": {"instances": [%s]}}, "nextPageToken": %q}`,
			strings.TrimSuffix(items, ","), next)
		token = next
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := "{}"
		if strings.HasSuffix(r.URL.Path, "/instances") {
			page = pages[r.URL.Query().Get("pageToken")]
		}
		_, _ = io.WriteString(w, page)
	}))
	f.closers = append(f.closers, server.Close)

	config := gcp.Config{Project: "example-proj", Endpoint: server.URL, InsecureNoAuthentication: true}
	return func(ctx context.Context) error {
		p, err := gcp.New(ctx, "gcp", installation, config)
		if err != nil {
			return err
		}
		found, err := p.ListByTag(upkeep.Skip(ctx))
		return errors.Join(err, p.Close(), checkCount(len(found), n))
	}, nil
}

func robotsFile(_ *fixture, n int) (work, error) {
	text := "User-agent: *\n" + numbered(n/2, "Disallow: /private/#/\nDisallow: /*/item-#*.pdf$\n")
	lastDisallowed := fmt.Sprintf("/private/%05d/page", n/2-1)
	return func(context.Context) error {
		file := robots.Parse(text, "ShopBot")
		if file.Refusal("/shop/item?page=2") != "" || file.Refusal(lastDisallowed) == "" {
			return errors.New("the file was misread")
		}
		return nil
	}, nil
}

func headers(_ *fixture, n int) (work, error) {
	text := "HTTP/1.1 200 OK\r\n" + numbered(n/2, "x-header-#: some value\r\nSet-Cookie: cookie-#=value\r\n") + "\r\n"
	req := &http.Request{Method: http.MethodGet, ProtoMajor: 1, ProtoMinor: 1}
	in := bufio.NewReader(nil)
	out := bufio.NewWriter(io.Discard)
	return func(context.Context) error {
		in.Reset(strings.NewReader(text))
		res, err := http1.ReadResponse(in, req, new(http1.InterimBudget))
		if err != nil {
			return err
		}
		read := len(res.Header[http1.LayoutKey])
		http1.WriteResponseHead(out, req, res.Status, res.Header)
		return errors.Join(res.Body.Close(), checkCount(read, n))
	}, nil
}
