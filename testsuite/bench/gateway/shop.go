package gateway

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
)

// This file has the pages and the file of the benchmarks of --resume. servePage's zeros would flatter any compression.

const (
	shopPath = "/shop/"
	filePath = "/file/"

	htmlBytes    = 16 << 10 // of which gzip leaves about a quarter
	pageVariants = 64
)

// coding is the Content-Encoding in which the shop sends a page.
type coding string

const (
	gzipped  coding = "gzip"     // which a history stores as it is
	identity coding = "identity" // which a history compresses
)

var shopBodies = sync.OnceValue(func() map[coding][][]byte {
	random := rand.New(rand.NewPCG(1, 1)) //nolint:gosec // the client and the stub must get the same pages
	bodies := map[coding][][]byte{}
	for range pageVariants {
		html := newHTML(random)
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, _ = w.Write(html) // a bytes.Buffer does not fail
		_ = w.Close()
		bodies[identity] = append(bodies[identity], html)
		bodies[gzipped] = append(bodies[gzipped], compressed.Bytes())
	}
	return bodies
})

// newHTML returns a list of products.
func newHTML(random *rand.Rand) []byte {
	const vocabulary, wordsPerProduct = 300, 16
	words := make([]string, vocabulary)
	for i := range words {
		words[i] = strconv.FormatUint(uint64(random.Uint32()), 36)
	}

	const product = `<li class="product"><a class="product-link" href="/item/%d">%s</a>` +
		`<span class="price" itemprop="price">%d.99</span><p class="description">%s</p></li>` + "\n"
	html := []byte("<!DOCTYPE html>\n<title>Shop</title>\n<ul>\n")
	for len(html) < htmlBytes {
		text := make([]string, wordsPerProduct)
		for i := range text {
			text[i] = words[random.IntN(vocabulary)]
		}
		html = fmt.Appendf(html, product, random.Uint32(), text[0], random.IntN(100), strings.Join(text, " "))
	}
	return html[:htmlBytes]
}

// shopPage is a page with a URL of its own.
type shopPage struct {
	coding coding
	number int
}

func (p shopPage) url() string {
	return fmt.Sprintf("https://%s%s%s/%d?sort=price&view=list", http1.site, shopPath, p.coding, p.number)
}

func (p shopPage) body() []byte { return shopBodies()[p.coding][p.number%pageVariants] }

// request has Scrapy's headers, and the cookies of a session.
func (p shopPage) request() (*http.Request, error) {
	req, err := http.NewRequest(http.MethodGet, p.url(), nil) //nolint:noctx // the connection has a deadline
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{
		"Accept":          {"text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"},
		"Accept-Encoding": {"gzip, deflate, br"},
		"Accept-Language": {"en"},
		"Cookie":          {"session=6f1d0c52a7b94e38b1c07d5e92f4a863; currency=EUR"},
		"Referer":         {"https://" + http1.site + shopPath},
		"User-Agent":      {"BenchBot/1.0 (+https://bench.test/bot)"},
	}
	return req, nil
}

func (p shopPage) setResponseHeader(h http.Header) {
	h.Set("Cache-Control", "private, max-age=0, must-revalidate")
	h.Set("Content-Length", strconv.Itoa(len(p.body())))
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Etag", fmt.Sprintf(`W/"%016x"`, p.number))
	h.Set("Server", "nginx")
	h.Set("Strict-Transport-Security", "max-age=31536000; includeSubDomains")
	h.Set("Vary", "Accept-Encoding")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "SAMEORIGIN")
	if p.coding != identity {
		h.Set("Content-Encoding", string(p.coding))
	}
}

// fileChunk is longer than gzip's window, so a file that repeats it cannot be compressed, like an archive or a video.
var fileChunk = sync.OnceValue(func() []byte {
	text := make([]byte, chunkBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text) // which does not fail
	return text
})

// serveSite serves /shop/CODING/NUMBER, /file/CHUNKS, and otherwise servePage.
func serveSite(w http.ResponseWriter, r *http.Request) {
	if rest, isPage := strings.CutPrefix(r.URL.Path, shopPath); isPage {
		name, digits, _ := strings.Cut(rest, "/")
		number, _ := strconv.Atoi(digits)
		page := shopPage{coding: coding(name), number: number}
		page.setResponseHeader(w.Header())
		_, _ = w.Write(page.body())
		return
	}
	if digits, isFile := strings.CutPrefix(r.URL.Path, filePath); isFile {
		chunks, err := strconv.Atoi(digits)
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(chunks*chunkBytes))
		for ; chunks > 0 && err == nil; chunks-- {
			_, err = w.Write(fileChunk())
		}
		return
	}
	servePage(w, r)
}

// fetchPage checks the page, and where it has come from.
func (c httpsConnection) fetchPage(page shopPage, fromDisk bool, buffer []byte) error {
	req, err := page.request()
	if err != nil {
		return err
	}
	return c.expect(req, fromDisk, page.body(), 1, buffer)
}

// fetchFile is like fetchPage.
func (c httpsConnection) fetchFile(chunks int, fromDisk bool, buffer []byte) error {
	//nolint:noctx // the connection has a deadline
	req, err := http.NewRequest(http.MethodGet, fmt.Sprint("https://", c.host, filePath, chunks), nil)
	if err != nil {
		return err
	}
	return c.expect(req, fromDisk, fileChunk(), chunks, buffer)
}

// expect sends req, whose response must have a body of count pieces.
func (c httpsConnection) expect(req *http.Request, fromDisk bool, piece []byte, count int, buffer []byte) error {
	resp, err := c.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	status := resp.Header.Get("Proxy-Status")
	if resp.StatusCode != http.StatusOK || strings.HasSuffix(status, "; resumed") != fromDisk {
		return fmt.Errorf("%w: %s with Proxy-Status %q; want 200, from disk: %t",
			errWrongResponse, resp.Status, status, fromDisk)
	}

	got := buffer[:len(piece)]
	for range count {
		if _, err := io.ReadFull(resp.Body, got); err != nil {
			return err
		}
		if !bytes.Equal(got, piece) {
			return fmt.Errorf("%w: the body was changed", errWrongResponse)
		}
	}
	if _, err := io.ReadFull(resp.Body, got[:1]); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: the body is too long", errWrongResponse)
	}
	return nil
}
