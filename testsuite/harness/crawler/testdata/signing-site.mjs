// An HTTPS site that verifies Web Bot Auth with others' libraries: signing-site.mjs IP PORT PEM-FILE
//
// It prints "visit JSON" for each request, which the suite "signing" reads, and answers 401 unless the request
// verifies. Its pages form the chains of crawler.Client, which end after a request for /end. Under
// /banning/, it ignores signatures, and answers 403 to the address that asked there first.
import { createHash, createPublicKey } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureServer } from 'node:http2'
import { setTimeout } from 'node:timers/promises'
import { createVerifier, httpbis } from 'http-message-signatures'
import * as webBotAuth from 'web-bot-auth'
import { verifierFromJWK } from 'web-bot-auth/crypto'

const [ip, port, pemFile] = process.argv.slice(2)
const pageLatency = 50 // milliseconds, which leave the fleet some CPU

function check(condition, problem) {
  if (!condition) throw new Error(problem)
}

// verifyMessage requires a signature by one key, and ignores those by others.
async function verifyMessage({ id, jwk }, tag, requiredFields, message, request) {
  const verify = createVerifier(createPublicKey({ key: jwk, format: 'jwk' }), 'ed25519')
  const keyLookup = async (found) => (found.keyid === id && found.tag === tag ? { verify } : null)
  const config = { keyLookup, requiredFields, requiredParams: ['created', 'expires'] }
  check(await httpbis.verifyMessage(config, message, request), 'invalid signature')
}

// fetchKeys returns the keys of a directory, each of which must have signed it.
async function fetchKeys(url) {
  check(/^https:\/\/127(\.\d+){3}:\d+$/.test(url.origin), 'the directory is not on loopback')
  const response = await fetch(url, { redirect: 'error' })
  const headers = Object.fromEntries(response.headers)
  const body = await response.text()
  check(response.status === 200, `the directory answers ${response.status}`)
  check(headers['content-type'] === webBotAuth.MediaType.HTTP_MESSAGE_SIGNATURES_DIRECTORY, 'wrong Content-Type')
  check(headers['content-digest'] === `sha-256=:${createHash('sha256').update(body).digest('base64')}:`, 'wrong digest')

  const keys = []
  for (const jwk of JSON.parse(body).keys) {
    check(!jwk.d, 'the directory has a private key')
    const id = await webBotAuth.jwkToKeyID(jwk, webBotAuth.helpers.WEBCRYPTO_SHA256, webBotAuth.helpers.BASE64URL_DECODE)
    const key = { id, jwk }
    const request = { method: 'GET', url, headers: {} }
    const fields = ['@authority', 'content-digest']
    await verifyMessage(key, 'http-message-signatures-directory', fields, { status: 200, headers }, request)
    keys.push(key)
  }
  return keys
}

const keysByAgent = new Map()

// findKey fetches the directory again when a request names an unknown key.
async function findKey({ agent, keyID }) {
  check(agent, 'unsigned')
  const known = () => keysByAgent.get(agent)?.find((key) => key.id === keyID)
  if (!known()) {
    const url = new URL(agent.match(/"(.*)"/)[1])
    if (url.pathname === '/') url.pathname = webBotAuth.HTTP_MESSAGE_SIGNATURES_DIRECTORY
    keysByAgent.set(agent, await fetchKeys(url))
  }
  check(known(), 'unknown key')
  return known()
}

const verifiers = {
  'http-message-signatures': (key, message) =>
    verifyMessage(key, 'web-bot-auth', ['@authority', '@method', '@path', 'signature-agent'], message),
  'web-bot-auth': async (key, message) => webBotAuth.verify(message, await verifierFromJWK(key.jwk)),
}

// inspect records the verdict of each library that can read the request's form.
async function inspect(request) {
  const { method, headers } = request
  const input = headers['signature-input']
  const visit = {
    path: request.url,
    exit: request.socket.remoteAddress,
    agent: headers['signature-agent'],
    input,
    signature: headers.signature,
    keyID: input?.match(/;keyid="(.*?)"/)?.[1],
    nonce: input?.match(/;nonce="(.*?)"/)?.[1],
    verifiedBy: [],
    errors: [],
  }
  const message = { method, headers, url: `https://${headers[':authority'] ?? headers.host}${request.url}` }
  const isDictionary = visit.agent?.startsWith('"') === false
  for (const [name, verify] of Object.entries(verifiers)) {
    if (name === 'web-bot-auth' && isDictionary) continue
    try {
      await verify(await findKey(visit), message)
      visit.verifiedBy.push(name)
    } catch (error) {
      visit.errors.push(`${name}: ${error.cause ?? error.message}`)
    }
  }
  return visit
}

let bannedExit
let stopped = false

function statusFor(visit) {
  if (visit.path.startsWith('/banning/')) {
    bannedExit ??= visit.exit
    return visit.exit === bannedExit ? 403 : 200
  }
  return visit.errors.length > 0 ? 401 : 200
}

async function serve(request, response) {
  if (request.url === '/end') {
    stopped = true
    return response.end()
  }
  const visit = await inspect(request)
  visit.status = statusFor(visit)
  console.log('visit', JSON.stringify(visit))
  response.statusCode = visit.status
  response.setHeader('Content-Type', 'text/html')
  const page = visit.path.match(/^\/chain.*\/(\d+)$/)?.[1]
  if (!page || visit.status !== 200) return response.end(visit.errors.join(', '))

  await setTimeout(pageLatency)
  if (stopped) return response.end('last')
  response.setHeader('Next', Number(page) + 1) // for pages.py
  response.end('more')
}

const pem = readFileSync(pemFile)
createSecureServer({ key: pem, cert: pem, allowHTTP1: true }, serve).listen(port, ip)
