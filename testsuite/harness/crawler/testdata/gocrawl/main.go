// Command gocrawl crawls with net/http. crawler.Client describes its arguments and output.
package main

import (
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"sync"
)

func main() {
	// http.ProxyFromEnvironment would bypass the proxy for a loopback site.
	proxy, err := url.Parse(os.Getenv("https_proxy"))
	if err != nil {
		log.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy)}}

	log.SetFlags(0)
	log.Println("version", runtime.Version())
	var chains sync.WaitGroup
	for _, chain := range os.Args[1:] {
		chains.Go(func() { follow(client, chain) })
	}
	chains.Wait()
}

func follow(client *http.Client, chain string) {
	for page := 0; ; page++ {
		address := chain + "/" + strconv.Itoa(page)
		switch body, err := get(client, address); {
		case err == nil && body == "last":
			log.Println("done")
			return
		case err != nil || body != "more":
			log.Println("lost", address, err) //nolint:gosec // the test chooses the address
		}
	}
}

func get(client *http.Client, address string) (string, error) {
	res, err := client.Get(address) //nolint:gosec // the test chooses the address
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return string(body), err
}
