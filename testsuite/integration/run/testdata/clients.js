// Fetches URLs with one client, and prints the bodies. Usage: clients.js CLIENT URL...
const [client, ...urls] = process.argv.slice(2)

const clients = {
  async fetch() {
    await Promise.all(urls.map(async (url) => console.log(await (await fetch(url)).text())))
  },

  // The headers are those of a browser's navigation. Node replaces the mode with "cors".
  async copied() {
    const headers = { 'Sec-Fetch-Dest': 'document', 'Sec-Fetch-Mode': 'navigate', 'Sec-Fetch-Site': 'none' }
    for (const url of urls) {
      console.log(await (await fetch(url, { headers })).text())
    }
  },

  // It skips a page that it does not get within $TIMEOUT seconds.
  async lenient() {
    const print = async (url) => {
      const response = await fetch(url, { signal: AbortSignal.timeout(1000 * process.env.TIMEOUT) })
      process.stdout.write(await response.text())
    }
    await Promise.allSettled(urls.map(print))
  },

  async crawlee(pages = urls, options = {}) {
    const { HttpCrawler, ProxyConfiguration } = await import('@crawlee/http')
    const crawler = new HttpCrawler({
      proxyConfiguration: new ProxyConfiguration({ proxyUrls: [process.env.https_proxy] }),
      maxConcurrency: 8,
      navigationTimeoutSecs: 180,
      requestHandler: ({ body }) => console.log(body.toString()),
      ...options,
    })
    await crawler.run(pages)
  },

  async 'crawlee-limited'() {
    await clients.crawlee(urls, { maxRequestsPerCrawl: 3 })
  },

  // The URL is that of a sitemap index.
  async sitemap() {
    const { Sitemap } = await import('@crawlee/utils')
    const [url] = urls
    const sitemap = await Sitemap.load(url, process.env.https_proxy)
    await clients.crawlee(sitemap.urls)
  },

  async agent() {
    const { text } = await import('node:stream/consumers')
    for (const [scheme, pages] of Map.groupBy(urls, (url) => url.split(':')[0])) {
      const { Agent, get } = await import(`node:${scheme}`)
      const agent = new Agent({ keepAlive: true, proxyEnv: process.env })
      for (const url of pages) {
        console.log(await text(await new Promise((resolve) => get(url, { agent }, resolve))))
      }
    }
  },

  async puppeteer(options = { executablePath: process.env.CHROMIUM, args: [] }) {
    const { launch } = await import('puppeteer-core')
    if (process.getuid() === 0) {
      options.args.push('--no-sandbox')
    }
    const browser = await launch(options)
    const page = await browser.newPage()
    for (const url of urls) {
      await page.goto(url)
      console.log(await page.evaluate('document.body.innerText'))
    }
    await browser.close()
  },

  async 'puppeteer-shell'() {
    await clients.puppeteer({
      executablePath: process.env.HEADLESS_SHELL,
      headless: 'shell',
      args: process.env.CHROME_EXTRA_FLAGS.split(' '),
    })
  },

  // Playwright's own browser is a headless shell too.
  async playwright() {
    const { chromium } = await import('playwright-core')
    const browser = await chromium.launch({
      executablePath: process.env.HEADLESS_SHELL,
      proxy: { server: process.env.https_proxy },
      args: process.env.CHROME_EXTRA_FLAGS.split(' '),
    })
    const page = await browser.newPage()
    for (const url of urls) {
      await page.goto(url)
      console.log(await page.content())
    }
    await browser.close()
  },
}

await clients[client]()
