// Command colly visits the URLs in its arguments with a default collector, and prints each body.
package main

import (
	"log"
	"os"

	"github.com/gocolly/colly/v2"
)

func main() {
	c := colly.NewCollector()
	c.OnResponse(func(r *colly.Response) { _, _ = os.Stdout.Write(r.Body) })
	for _, url := range os.Args[1:] {
		if err := c.Visit(url); err != nil {
			log.Println(url, err)
		}
	}
}
