package gateway

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"
)

var (
	script     = crawl{workers: 1, tries: 3, timeout: 3 * time.Minute}
	scrapy     = crawl{workers: 8, tries: 3, timeout: 3 * time.Minute, header: headerOfScrapy}
	middleware = crawl{workers: 8, tries: 3, timeout: 3 * time.Minute, reports: true}
	swarm      = crawl{workers: 64, tries: 3, timeout: 3 * time.Minute}
	// wget repeats no request that has got a status.
	wget = crawl{workers: 1, tries: 1, timeout: 15 * time.Minute, header: headerOfWget}
	// obedient is a script with urllib3's retries.
	obedient = crawl{workers: 4, tries: 4, timeout: 30 * time.Second, obeysRetryAfter: true, header: headerOfRequests}
)

var (
	headerOfScrapy   = http.Header{"Accept-Encoding": {"gzip, deflate"}, "Accept-Language": {"en"}}
	headerOfRequests = http.Header{"Accept-Encoding": {"gzip, deflate"}}
	headerOfWget     = http.Header{"Accept-Encoding": {"identity"}}
)

// threads is a script that tries each page once.
func threads(workers int, timeout time.Duration) crawl {
	return crawl{workers: workers, tries: 1, timeout: timeout}
}

func (c crawl) with(workers int) crawl {
	c.workers = workers
	return c
}

const rateOnly = `[{match: "*", rate: 1}]`

func allRows() []row {
	return slices.Concat(rowsOfErrors(), rowsOfCosts(), rowsOfLimits(), rowsOfCrowds(), rowsOfSlowSites(),
		rowsOfPauses(), rowsOfLaterRuns(), rowsOfMixedRuns(), rowsOfBlocks(), rowsOfBroadCrawls(), rowsOfFaults())
}

func newRow(name string, site siteKind, c crawl, bound score) row {
	return row{name: name, site: site, crawl: c, bound: bound}
}

// rowsOfErrors has sites whose errors have nothing to do with the crawl's rate.
func rowsOfErrors() []row {
	spell := flakyBetween(0.4, 0, 3*time.Minute)
	outage := flakyBetween(1, time.Minute, 6*time.Minute)
	restart := flakyBetween(1, time.Minute, 105*time.Second).withStatus(http.StatusBadGateway)
	rows := []row{
		newRow("healthy", flaky(0), script, score{served: 3599}),
		newRow("healthy, 64 workers", flaky(0), swarm, score{served: 3599}),
		newRow("2% broken", broken(0.02), script, score{served: 2620, refused: 195}),
		newRow("2% broken, Scrapy", broken(0.02), scrapy, score{served: 3040, refused: 71}),
		newRow("2% broken, reported", broken(0.02), middleware, score{served: 3050, refused: 71}),
		newRow("10% broken", broken(0.1), script, score{served: 660, refused: 255}),
		newRow("2% by chance", flaky(0.02), script, score{served: 3040, refused: 71}),
		newRow("2% by chance with Retry-After", flaky(0.02).withRetryAfter(1), script, score{served: 3040, refused: 71}),
		newRow("5% by chance", flaky(0.05), script, score{served: 2540, refused: 157}),
		newRow("5% by chance with Retry-After", flaky(0.05).withRetryAfter(1), script, score{served: 2540, refused: 157}),
		newRow("5% by chance, reported", flaky(0.05), middleware, score{served: 2540, lost: 2, refused: 156}),
		newRow("40% for 3 minutes", spell, script, score{served: 2770, lost: 2, recovery: 12, refused: 20}),
		newRow("down for 5 minutes", outage, script, score{served: 3150, lost: 4, recovery: 1, refused: 15}),
		newRow("down for 5 minutes, Scrapy", outage, scrapy, score{served: 3150, recovery: 1, refused: 15}),
		newRow("502 for 45 seconds", restart, script, score{served: 3390, lost: 3, recovery: 1, refused: 8}),
		newRow("502 for 45 seconds, reported", restart, middleware, score{served: 3390, recovery: 1, refused: 7}),
	}
	// The time to recover varies widely with the last few errors, so it needs many seeds.
	for name, c := range map[string]crawl{
		"one worker": script, "16 workers": scrapy.with(16), "reported": middleware.with(1),
	} {
		c.pages = 600
		rows = append(rows, row{
			name: "600 pages, 40% for 3 minutes, " + name, site: spell, crawl: c, seeds: 101,
			bound: score{served: 598, lost: 2, recovery: 12, refused: 20},
		})
	}
	return rows
}

// rowsOfCosts bounds how much longer errors make a whole crawl, under each kind of rule.
func rowsOfCosts() (rows []row) {
	const pages = 1500
	shares := []float64{0.02, 0.05, 0.1, 0.2}
	slowLimits := []float64{1.2, 1.5, 4, 8}
	// A fast site with a limit refuses under 2% of the requests, so errors take longer to tell from one.
	fastLimits := []float64{1.5, 1.6, 2, 3}
	// A report has no URL, so each try of a broken page counts.
	reportedPageLimits := []float64{2, 3, 4, 4.3}
	rule := func(fields string) string { return `[{match: "*", pauseStatus: [503], ` + fields + `}]` }
	delayed := script.under(rule("robots: obey"))
	delayed.crawlDelay = 10 * time.Second

	for name, client := range map[string]struct {
		crawl
		usual  time.Duration
		limits []float64
	}{
		"one worker":  {script, time.Second, slowLimits},
		"16 workers":  {scrapy.with(16), time.Second, slowLimits},
		"exit":        {script.under(rule("rate: 1, backoff: exit")), time.Second, slowLimits},
		"Crawl-delay": {delayed, 10 * time.Second, slowLimits},
		"10 a second": {script.under(rule("rate: 10")), time.Second / 10, fastLimits},
		"no rate":     {script.under(rule("backoff: site")), quickAnswer + turnaround, fastLimits},
		"reported":    {middleware.with(1), time.Second, slowLimits},
	} {
		client.pages = pages
		for i, share := range shares {
			add := func(errors string, site siteKind, bound score) {
				rows = append(rows, row{
					name: fmt.Sprintf("%d pages, %.0f%% %s, %s", pages, 100*share, errors, name),
					site: site, crawl: client.crawl, usual: client.usual, bound: bound,
				})
			}
			failing := int(1.25 * share * pages) // with room for the seeds' luck
			failingThrice := int(2 * math.Pow(share, float64(client.tries)) * pages)
			withRetries := int(float64(failing) / (1 - share))
			lostInQueue := 0
			if client.workers == 16 && share == 0.2 { // at a ninth of the rate, their queue outlasts siteWait
				lostInQueue = 80
			}
			lost := failingThrice + lostInQueue
			add("by chance", flaky(share),
				score{served: pages - lost, lost: lost, excess: client.limits[i], refused: withRetries})
			excess := client.limits[i]
			if client.reports {
				excess = reportedPageLimits[i]
			}
			add("broken", broken(share),
				score{served: pages - failing - lostInQueue, lost: lostInQueue, excess: excess, refused: client.tries * failing})
		}
	}
	return rows
}

// rowsOfLimits has sites that limit the crawler. They answer 503 unless the name says otherwise.
func rowsOfLimits() []row {
	sixAMinute := limited(10*time.Second, 0)
	sixAMinute429 := sixAMinute.withStatus(http.StatusTooManyRequests)
	oneAMinute429 := limited(time.Minute, 0).withStatus(http.StatusTooManyRequests)
	return []row{
		newRow("30 a minute", limited(2*time.Second, 5), script, score{served: 1730, refused: 83}),
		newRow("30 a minute, Scrapy", limited(2*time.Second, 5), scrapy, score{served: 1730, refused: 83}),
		newRow("30 a minute, reported", limited(2*time.Second, 5), middleware, score{served: 1730, refused: 83}),
		newRow("6 a minute", sixAMinute, script, score{served: 300, lost: 5, refused: 33}),
		newRow("6 a minute with 429", sixAMinute429, script, score{served: 280, lost: 3, refused: 21}),
		newRow("6 a minute with 429, Scrapy", sixAMinute429, scrapy, score{served: 300, refused: 21}),
		newRow("6 a minute with 429, reported", sixAMinute429, middleware, score{served: 300, refused: 27}),
		newRow("6 a minute with 429, reported, no pauseStatus", sixAMinute429, middleware.under(rateOnly),
			score{served: 300, refused: 21}),
		newRow("1 a minute with 429", oneAMinute429, script, score{served: 47, lost: 8, refused: 28}),
		newRow("30, then 6 a minute", limitedLater, script, score{served: 570, lost: 4, refused: 49}),
		newRow("30, then 6 a minute, reported", limitedLater, middleware, score{served: 570, refused: 46}),
		newRow("window of 30 with 429", windowed(30), script, score{served: 1490, lost: 20, refused: 81}),
		newRow("window of 10 with 429", windowed(10), script, score{served: 540, lost: 9, refused: 49}),
	}
}

// rowsOfCrowds has sites whose capacity the crawler shares with others.
func rowsOfCrowds() []row {
	return []row{
		newRow("others use 80%", crowded(0.8), script, score{served: 980, lost: 4, refused: 147, visitorsFailed: 21}),
		newRow("others use 120%", crowded(1.2), script, score{served: 320, lost: 5, refused: 106, visitorsFailed: 32}),
		newRow("others use 120%, Scrapy", crowded(1.2), scrapy,
			score{served: 340, lost: 9, refused: 104, visitorsFailed: 31}),
		newRow("others use 120%, reported", crowded(1.2), middleware,
			score{served: 340, lost: 14, refused: 113, visitorsFailed: 31}),
		newRow("others use 120% with Retry-After", crowded(1.2).withRetryAfter(5), script,
			score{served: 350, lost: 6, refused: 111, visitorsFailed: 32}),
		newRow("others use 120% with 429", crowded(1.2).withStatus(http.StatusTooManyRequests), script,
			score{served: 95, lost: 2, refused: 22, visitorsFailed: 27}),
	}
}

// rowsOfSlowSites has sites that refuse nothing. The small ones suffer from a crawl, and the large ones do not.
func rowsOfSlowSites() []row {
	twoWorkers := small(2, 3*time.Second, 10*time.Second)
	patientServer := small(2, 3*time.Second, time.Hour)
	slowAPI := large(1, 8*time.Second)
	hasty := crawl{workers: 8, tries: 3, timeout: 5 * time.Second}
	delayed := scrapy.under(`[{match: "*", rate: 1, robots: obey}]`)
	delayed.crawlDelay = 10 * time.Second
	byExit := scrapy.under(`[{match: "*", rate: 1, backoff: exit, pauseStatus: [504]}]`)
	withConcurrency := scrapy.under(`[{match: "*", rate: 1, concurrency: 8}]`)
	withoutBackoff := scrapy.under(`[{match: "*", rate: 1, backoff: none}]`)
	return []row{
		newRow("2 workers at 3 s", twoWorkers, script, score{served: 1150, visitorWait: 3.5}),
		newRow("2 workers at 3 s, Scrapy", twoWorkers, scrapy, score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, Scrapy, no pause on 504", twoWorkers, scrapy.under(rateOnly),
			score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, 64 workers", twoWorkers, swarm, score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, reported", twoWorkers, middleware,
			score{served: 1650, refused: 218, visitorsFailed: 11, visitorWait: 4}),
		newRow("2 workers at 3 s and no 504, Scrapy", patientServer, scrapy, score{served: 2080, visitorWait: 4.5}),
		{
			name: "2 workers at 3 s and no 504, timeout of 5 s", site: patientServer, crawl: hasty,
			bound: score{served: 1750, lost: 2300, refused: 270, visitorWait: 4.5},
			seeds: 3, // each timeout costs a handshake
		},
		newRow("1 worker at 2 s, Scrapy", small(1, 2*time.Second, 10*time.Second), scrapy,
			score{served: 1470, refused: 109, visitorsFailed: 13, visitorWait: 6.5}),
		newRow("1 worker at 1.5 s, Scrapy", small(1, 1500*time.Millisecond, 10*time.Second), scrapy,
			score{served: 2170, visitorWait: 5}),
		newRow("1 worker at 2 s and no 504, Scrapy", small(1, 2*time.Second, time.Hour), scrapy,
			score{served: 1570, visitorWait: 7.5}),
		newRow("2 workers at 10 s, Scrapy", small(2, 10*time.Second, time.Minute), scrapy,
			score{served: 530, visitorWait: 16.5}),
		newRow("always 1.9 s, Scrapy", large(1, 1900*time.Millisecond), scrapy, score{served: 3590}),
		newRow("10% long polls, Scrapy", large(0.1, 25*time.Second), scrapy, score{served: 3440}),
		newRow("always 8 s", slowAPI, script, score{served: 430}),
		newRow("always 8 s, Scrapy", slowAPI, scrapy, score{served: 870}),
		newRow("always 8 s, Scrapy, Crawl-delay of 10 s", slowAPI, delayed, score{served: 360}),
		newRow("2 workers at 3 s, Scrapy, backoff exit", twoWorkers, byExit, score{served: 2080, visitorWait: 4.5}),
		newRow("always 8 s, 64 workers", slowAPI, swarm, score{served: 870, lost: 296}),
		newRow("always 8 s, Scrapy, concurrency", slowAPI, withConcurrency, score{served: 3590}),
		newRow("always 8 s, Scrapy, backoff none", slowAPI, withoutBackoff, score{served: 3590}),
		newRow("stalled for 1 minute, Scrapy", stalled(time.Minute, 2*time.Minute), scrapy, score{served: 3400, recovery: 1}),
		newRow("stalled for 5 minutes, Scrapy", stalled(time.Minute, 6*time.Minute), scrapy,
			score{served: 3150, recovery: 1, refused: 9}),
	}
}

// rowsOfPauses has sites that work again after some minutes. A second refusal is a request that the site has got after
// its pause, just as the client's timeout ran out.
func rowsOfPauses() []row {
	five := asksToWait(5 * time.Minute)
	fifteen := asksToWait(15 * time.Minute)
	down := flakyBetween(1, 20*time.Second, 320*time.Second)

	chain := scrapy.of(48)
	chain.links = 1
	fromList := scrapy.of(100)
	fromList.ahead = 8
	byExit := scrapy.of(48).under(`[{match: "*", rate: 1, backoff: exit}]`)
	obedient := obedient.of(48)
	tasks := obedient.with(48)
	tasks.startGap = 2 * time.Second
	tasks.thinks = 10 * time.Minute
	sleepy := obedient.with(8)
	sleepy.startGap = 3 * time.Second
	sleepy.thinks = 25 * time.Second
	withConcurrency := scrapy.of(48).under(`[{match: "*", rate: 1, concurrency: 2}]`)
	delayed := scrapy.of(48)
	delayed.crawlDelay = 5 * time.Second
	patientThreads := threads(8, 0).of(48)
	patientThreads.siteWait = 16 * time.Minute
	patientThreads.outsideRun = true
	outsideRun := wget.of(48)
	outsideRun.outsideRun = true
	return []row{
		newRow("Retry-After: 100, Scrapy", asksToWait(100*time.Second), scrapy.of(48), score{served: 48, refused: 1}),
		newRow("Retry-After: 300, Scrapy", five, scrapy.of(48), score{served: 48, refused: 1, minutes: 6}),
		newRow("Retry-After: 300, Scrapy, one link a page", five, chain, score{served: 48, refused: 1}),
		newRow("Retry-After: 300, Scrapy, backoff exit", five, byExit, score{served: 48, refused: 1}),
		newRow("Retry-After: 300, Scrapy, concurrency", five, withConcurrency, score{served: 48, refused: 1}),
		newRow("Retry-After: 300, Scrapy, Crawl-delay of 5 s", five, delayed, score{served: 48, refused: 1}),
		newRow("Retry-After: 900, 8 threads, siteWait of 16 minutes", fifteen, patientThreads,
			score{served: 47, lost: 1, refused: 1}),
		newRow("Retry-After: 300, wget", five, wget.of(48), score{served: 46, lost: 2, refused: 1, told: 1}),
		newRow("Retry-After: 300, loop with a timeout of 30 s", five, threads(1, 30*time.Second).of(48),
			score{served: 37, lost: 11, refused: 2, told: 1}),
		newRow("Retry-After: 300, 4 threads that obey it", five, obedient, score{served: 48, refused: 1, told: 3}),
		newRow("Retry-After: 300, 8 threads that obey it and sleep", five, sleepy, score{served: 48, refused: 1}),
		newRow("Retry-After: 300, a task every 2 s that obeys it", five, tasks, score{served: 48, refused: 1}),
		newRow("Retry-After: 300, 8 threads without retries", five, threads(8, time.Minute).of(300),
			score{served: 130, lost: 170, refused: 1}),
		newRow("Retry-After: 300, wget outside a run", five, outsideRun, score{served: 29, lost: 19, refused: 1}),
		newRow("Retry-After: 900, Scrapy", fifteen, scrapy.of(48), score{served: 48, refused: 2, minutes: 16}),
		newRow("Retry-After: 900, loop", fifteen, threads(1, 0).of(48), score{served: 46, lost: 2, refused: 1, told: 1}),
		newRow("503 for 5 minutes, Scrapy", down, scrapy.of(100),
			score{served: 100, refused: 15, told: 8, recovery: 1}),
		newRow("503 for 5 minutes, Scrapy with start URLs", down, fromList,
			score{served: 100, refused: 15, recovery: 1}),
		newRow("Retry-After: 300, Scrapy with start URLs", five, fromList, score{served: 100, refused: 1}),
		newRow("Retry-After: 900, Scrapy with start URLs", fifteen, fromList, score{served: 90, lost: 10, refused: 2}),
		newRow("503 for 5 minutes, 8 threads without retries", down, threads(8, 0).of(300),
			score{served: 281, lost: 19, refused: 15, recovery: 1}),
		// These three lose pages to their own timeout in pauses that are too short for the gateway's 429.
		newRow("503 for 5 minutes, 4 threads that obey Retry-After", down, obedient,
			score{served: 36, lost: 12, refused: 15, recovery: 1}),
		newRow("503 for 5 minutes, 8 threads that obey it and sleep", down, sleepy,
			score{served: 31, lost: 17, refused: 15, recovery: 2}),
		newRow("503 for 5 minutes, a task every 2 s that obeys it", down, tasks,
			score{served: 10, lost: 38, refused: 12, recovery: 1}),
		newRow("503 for 5 minutes, wget", down, wget.of(100),
			score{served: 86, lost: 14, refused: 15, told: 1, recovery: 1}),
	}
}

// rowsOfLaterRuns has runs that begin during the pause that an earlier one has met.
func rowsOfLaterRuns() []row {
	five := asksToWait(5 * time.Minute)
	chain := scrapy.of(16)
	chain.links = 15
	byExit := chain.under(`[{match: "*", rate: 1, backoff: exit}]`)
	loop := threads(1, 0).of(50)
	later := func(name string, site siteKind, c crawl, bound score) row {
		return row{name: "in a pause, " + name, site: site, earlier: new(wget.of(4)), crawl: c, bound: bound}
	}
	return []row{
		later("Retry-After: 300, Scrapy", five, chain, score{served: 16, told: 1, minutes: 6}),
		later("Retry-After: 300, Scrapy, backoff exit", five, byExit, score{served: 16, told: 1, minutes: 6}),
		later("Retry-After: 300, wget", five, wget.of(48), score{served: 47, lost: 1, told: 1}),
		later("Retry-After: 300, 4 threads that obey it", five, obedient.of(48), score{served: 48}),
		// Each of the gateway's 429s takes ten seconds, so the loop needs 8.4 minutes if it is not held.
		later("Retry-After: 3600, loop", asksToWait(time.Hour), loop, score{lost: 50, minutes: 8.4}),
		later("blocks, and asks for 15 minutes", blocks(0).withRetryAfter(900), loop,
			score{refused: 1, minutes: 8.4 + 15}),
	}
}

// rowsOfMixedRuns has runs with workers at other sites than the paused one. Those of another crawler must change
// nothing. Those of the same crawler may come to the site one by one, and must not pass for one that ignores the pause.
func rowsOfMixedRuns() []row {
	five := asksToWait(5 * time.Minute)
	loop := threads(1, 0).of(48)
	loop.header = headerOfRequests
	manySites := obedient.of(400)
	manySites.sitesInTurn = 20
	manySites.thinks = 3 * time.Second
	beside := func(name string, c, other crawl, bound score) row {
		return row{name: "Retry-After: 300, " + name, site: five, crawl: c, beside: &other, bound: bound}
	}
	asAlone := score{served: 46, lost: 2, refused: 1, told: 1}
	return []row{
		beside("wget beside Scrapy", wget.of(48), scrapy.of(400), asAlone),
		beside("wget beside a Scrapy that has finished", wget.of(48), scrapy.of(8), asAlone),
		beside("wget beside 4 threads", wget.of(48), obedient.of(400), asAlone),
		beside("loop beside Scrapy", loop, scrapy.of(400), asAlone),
		beside("4 threads that obey it, beside wget", obedient.of(48), wget.of(400), score{served: 48, refused: 1, told: 3}),
		newRow("Retry-After: 300 at one of 20 sites, 4 threads that obey it", five.firstOf(20), manySites,
			score{served: 400, refused: 1}),
	}
}

// rowsOfBlocks has sites for which waiting is in vain, and a loop without a timeout. A gateway that held no request
// would take the minutes of the first three rows, and 35, 48 and 51 for the next three. Holding may add 20.
func rowsOfBlocks() []row {
	loop := threads(1, 0)
	return []row{
		newRow("blocks at once, and asks for 15 minutes", blocks(0).withRetryAfter(900), loop.of(6),
			score{refused: 1, minutes: 0.9}),
		newRow("blocks at once", blocks(0), loop.of(50), score{refused: 11, minutes: 14.6}),
		newRow("blocks, and asks for an hour", blocks(10).withRetryAfter(3600), loop.of(50),
			score{served: 10, refused: 1, minutes: 6.8}),
		newRow("blocks, and asks for 15 minutes", blocks(10).withRetryAfter(900), loop.of(200),
			score{served: 10, refused: 4, minutes: 35 + 20}),
		newRow("blocks, and asks for 5 minutes", blocks(10).withRetryAfter(300), loop.of(200),
			score{served: 10, refused: 13, minutes: 48 + 20}),
		newRow("blocks", blocks(10), loop.of(200), score{served: 10, refused: 21, minutes: 51 + 20}),
		newRow("blocks with 502", blocks(10).withStatus(http.StatusBadGateway), loop.of(200),
			score{served: 10, refused: 190, minutes: 100}),
	}
}

// rowsOfBroadCrawls has a loop without a timeout over 100 sites of 20 pages, of which ten block it halfway.
func rowsOfBroadCrawls() []row {
	sites := oneInTenBlocks(20)
	loop := threads(1, 0).of(2000)
	loop.pagesPerSite = 20
	outsideRun := loop
	outsideRun.outsideRun = true
	return []row{
		newRow("10 of 100 sites block, and ask for 15 minutes", sites.withRetryAfter(900), loop,
			score{served: 1900, refused: 20, minutes: 200}),
		newRow("10 of 100 sites block, and ask for 15 minutes, outside a run", sites.withRetryAfter(900), outsideRun,
			score{served: 1900, refused: 10, minutes: 47}),
		newRow("10 of 100 sites block, and ask for an hour", sites.withRetryAfter(3600), loop,
			score{served: 1900, refused: 10, minutes: 47}),
		newRow("10 of 100 sites block", sites, loop, score{served: 1900, refused: 90, minutes: 75}),
	}
}

// rowsOfFaults has sites that fail in one section or for a while, or are too slow for the crawler's timeout.
func rowsOfFaults() []row {
	section := brokenSection(100, 20)
	section502 := section.withStatus(http.StatusBadGateway)
	down502 := flakyBetween(1, time.Minute, 16*time.Minute).withStatus(http.StatusBadGateway)
	brief502 := func(length time.Duration) siteKind {
		return flakyBetween(1, 20*time.Second, 20*time.Second+length).withStatus(http.StatusBadGateway)
	}
	nameless := namelessBetween(30*time.Second, 90*time.Second)

	loop := threads(1, time.Minute)
	linked := scrapy.of(200)
	linked.links = 5
	fromList := scrapy.of(240)
	fromList.ahead = 8
	// Without any pause, the 280 tries of that crawl take 4.7 minutes.
	const sectionMinutes = 4.5 * 4.7
	overfull := func(name string, took time.Duration, c crawl, bound score) row {
		return row{name: name, site: large(1, took), crawl: c.of(200), bound: bound, warns: true}
	}
	return []row{
		newRow("20 in a row with 502, Scrapy", section502, scrapy.of(240),
			score{served: 220, refused: 60, minutes: sectionMinutes}),
		newRow("20 in a row with 502, loop", section502, loop.of(240), score{served: 220, refused: 20}),
		newRow("20 in a row with 502, 8 threads", section502, loop.with(8).of(240), score{served: 220, refused: 20}),
		// The working pages at the end of a section wait behind its last broken ones, and can time out.
		newRow("30 in a row with 502, 8 threads", brokenSection(20, 30).withStatus(http.StatusBadGateway),
			loop.with(8).of(120), score{served: 87, lost: 3, refused: 15}),
		// These three retry within the section.
		newRow("20 in a row with 502, Scrapy with start URLs", section502, fromList,
			score{served: 220, refused: 60, minutes: sectionMinutes}),
		newRow("20 in a row with 502, script", section502, script.of(240), score{served: 220, refused: 60, minutes: 35}),
		newRow("20 in a row with 502, 4 threads that retry", section502, obedient.of(240),
			score{served: 220, refused: 80, minutes: 13}),
		newRow("20 in a row with 504, Scrapy", section.withStatus(http.StatusGatewayTimeout), scrapy.of(240),
			score{served: 220, refused: 60, minutes: sectionMinutes}),
		newRow("20 in a row with 503, Scrapy", section, scrapy.of(240),
			score{served: 220, refused: 60, minutes: sectionMinutes}),
		newRow("20 in a row with 503, loop", section, loop.of(240), score{served: 220, refused: 20}),
		newRow("100 in a row with 503, Scrapy", brokenSection(50, 100), scrapy.of(300),
			score{served: 197, lost: 3, refused: 200, minutes: 85}),
		newRow("502 for 2 minutes, Scrapy with 4 pages to go", brief502(2*time.Minute), scrapy.of(23),
			score{served: 23, refused: 8, recovery: 1}),
		newRow("502 for 4 minutes, Scrapy with 11 pages to go", brief502(4*time.Minute), scrapy.of(30),
			score{served: 30, refused: 15, recovery: 1}),
		newRow("502 for 5 minutes, Scrapy with start URLs", brief502(5*time.Minute), fromList,
			score{served: 240, refused: 22, recovery: 1}),
		newRow("502 for 5 minutes, script", brief502(5*time.Minute), script.of(100),
			score{served: 96, lost: 4, refused: 15, recovery: 1}),
		newRow("502 for 15 minutes, script", down502, script.of(1000),
			score{served: 988, lost: 12, refused: 35, recovery: 1}),
		newRow("502 for 15 minutes, Scrapy", down502, scrapy.of(1000), score{served: 1000, refused: 35, recovery: 1}),
		newRow("502 for 15 minutes, loop", down502, loop.of(1000),
			score{served: 965, lost: 35, refused: 35, recovery: 1}),
		newRow("502 for 15 minutes, wget", down502, wget.of(300), score{served: 265, lost: 35, refused: 35, recovery: 1}),
		newRow("no name for a minute, Scrapy", nameless, linked, score{served: 200}),
		newRow("no name for a minute, loop", nameless, loop.of(200), score{served: 140, lost: 60}),
		overfull("always 7.9 s, 20 threads, timeout of 60 s", 7900*time.Millisecond, threads(20, time.Minute),
			score{served: 140, lost: 60, refused: 6}),
		overfull("always 8 s, 20 threads, timeout of 60 s", 8*time.Second, threads(20, time.Minute),
			score{served: 140, lost: 60, refused: 6}),
		overfull("always 8 s, 10 threads, timeout of 30 s", 8*time.Second, threads(10, 30*time.Second),
			score{served: 130, lost: 70, refused: 6}),
		overfull("always 10 s, 10 threads, timeout of 30 s", 10*time.Second, threads(10, 30*time.Second),
			score{served: 105, lost: 95, refused: 6}),
	}
}
