// Crawls with undici or Playwright: clients.mjs LIBRARY CHAIN...
// crawl_clients_test.go describes the arguments and the output.
import { createRequire } from 'node:module'

const [library, ...chains] = process.argv.slice(2)
const proxy = new URL(process.env.https_proxy)

async function follow(chain, get) {
  for (let page = 0; ; page++) {
    try {
      const body = await get(`${chain}/${page}`)
      if (body === 'last') return console.log('done')
      if (body !== 'more') throw new Error('truncated')
    } catch (error) {
      console.log(`lost ${chain}/${page} ${String(error.cause ?? error).split('\n')[0]}`)
    }
  }
}

const crawl = (get) => Promise.all(chains.map((chain) => follow(chain, get)))

async function undici() {
  const { fetch, ProxyAgent } = await import('undici')
  console.log(`version ${createRequire(import.meta.url)('undici/package.json').version}`)
  const dispatcher = new ProxyAgent(proxy.href)
  await crawl(async (url) => (await fetch(url, { dispatcher })).text())
  await dispatcher.close()
}

async function playwright() {
  const { chromium } = await import('playwright-core')
  // Chromium must reach no outside host. Only loopback goes through the proxy, and no other name resolves.
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM_PATH,
    chromiumSandbox: process.getuid() !== 0,
    proxy: { server: proxy.origin, bypass: '*,<-loopback>' },
    args: [
      '--disable-background-networking',
      '--disable-component-update',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  })
  console.log(`version Chromium ${browser.version()}`)
  const page = await browser.newPage({ ignoreHTTPSErrors: true })
  await page.goto(new URL('/', chains[0]).href)
  // A fetch uses the same connections as a navigation, and far less CPU.
  await crawl((url) => page.evaluate(async (url) => (await fetch(url)).text(), url))
  await browser.close()
}

await { undici, playwright }[library]()
