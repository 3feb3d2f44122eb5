// Package run tests "egressfleet run" on the real programs: with real clients against nginx, and through each of its
// endings on a fake cloud. Run it with `make test-run`.
//
// # Random faults
//
// Seven kinds of crawler, which exit with 0 whatever they lose, meet seeded faults of the exits, the worker and the
// site. If a crawler's output differs from that of its crawl without faults, the run must not exit with 0.
//
// # Resuming
//
// Crawls with --resume are stopped in every way, and run again. The output must then equal that of a crawl that was
// never stopped, and the site's log shows what was asked twice. The site decides where a crawl stops, by holding its
// requests, so the speed of the machine changes no result.
//
// # Outages
//
// The suite takes every exit away from a crawl in four ways:
//
//   - The machine has no route to its two VMs on the fake of Hetzner, to the cloud's API or to the health target.
//   - Every packet to and from three Squids is dropped.
//   - All three Squids stop, and start again.
//   - "egressfleet replace" replaces the only VM, which drains for a minute before its successor boots.
//
// The first two change the routing rules and the firewall of a network namespace that the test has made. Each outage
// meets six crawls: Scrapy with and without the middleware, over intercepted HTTPS, tunnels and plain HTTP. Scrapy and
// the folder from "init --agent" keep their default time limits. Each crawl must print all its pages. By its site's
// log, it may never be more than three requests ahead of the site's rate.
//
// The suite also changes the machine's address during two crawls, on the fake of each of the four clouds. The fake's
// API speaks HTTP/2, and nftables enforces its firewall. Both crawls must print all their pages on the same VMs. The
// test logs how long they were interrupted.
package run
