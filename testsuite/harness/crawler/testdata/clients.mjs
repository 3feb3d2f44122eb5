// Crawls with undici or Playwright: clients.mjs LIBRARY CHAIN...
// crawler.Client describes the arguments and the output.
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

async function undici(options) {
  const { fetch, ProxyAgent } = await import('undici')
  console.log(`version ${createRequire(import.meta.url)('undici/package.json').version}`)
  const dispatcher = new ProxyAgent({ uri: proxy.href, ...options })
  await crawl(async (url) => (await fetch(url, { dispatcher })).text())
  await dispatcher.close()
}

// These run in the browser. A fetch uses the same connections as a navigation, and far less CPU.
const overFetch = async (url) => (await fetch(url)).text()
const overWebSocket = (url) =>
  new Promise((resolve, reject) => {
    const socket = new WebSocket(url.replace('https', 'wss'))
    socket.onopen = () => socket.send('page')
    socket.onmessage = ({ data }) => resolve(data)
    socket.onclose = ({ code }) => reject(new Error(`closed with ${code}`))
  })

async function playwright(get, pageOptions) {
  const { chromium } = await import('playwright-core')
  // Chromium must reach no outside host. Only loopback goes through the proxy, and no other name resolves.
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM_PATH,
    chromiumSandbox: process.getuid() !== 0,
    proxy: { server: proxy.origin, username: proxy.username, password: proxy.password, bypass: '*,<-loopback>' },
    env: { ...process.env, HOME: process.env.BROWSER_HOME ?? process.env.HOME },
    args: [
      '--disable-background-networking',
      '--disable-component-update',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  })
  console.log(`version Chromium ${browser.version()}`)
  const page = await browser.newPage(pageOptions)
  // The exception from fetch does not give the cause.
  page.on('requestfailed', (request) => console.log(`failed ${request.url()} ${request.failure().errorText}`))
  try {
    await page.goto(new URL('/', chains[0]).href)
    await crawl((url) => page.evaluate(get, url))
  } catch (error) {
    console.log(`lost ${chains[0]} ${error.message.split('\n')[0]}`)
  }
  await browser.close()
}

await {
  undici,
  'undici-http1': () => undici({ allowH2: false }),
  playwright: () => playwright(overFetch),
  'playwright-insecure': () => playwright(overFetch, { ignoreHTTPSErrors: true }),
  'playwright-websocket': () => playwright(overWebSocket),
}[library]()
