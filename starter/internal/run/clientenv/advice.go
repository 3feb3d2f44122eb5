package clientenv

import (
	"slices"
	"strings"
)

// Remedy is what makes one client use the proxy.
type Remedy struct {
	Client string
	Line   string // of code, as in the table of docs/guides/run.md
}

// remedies has the clients that ignore the variables, by the start of the name of the executable in which they run. A
// socket does not show the library that has opened it.
var remedies = []struct {
	executables []string
	remedies    []Remedy
}{
	{[]string{"python", "pypy"}, []Remedy{
		{"aiohttp", `aiohttp.ClientSession(trust_env=True)`},
		{"urllib3", `urllib3.ProxyManager(os.environ["https_proxy"], ca_certs=os.environ["SSL_CERT_FILE"])`},
	}},
	{[]string{"node"}, []Remedy{
		{"an agent of your own (Node 22.21 or later, which fetch needs too)", `proxyEnv: process.env`},
		{
			"Crawlee",
			`proxyConfiguration: new ProxyConfiguration({ proxyUrls: [process.env.https_proxy] }), ` +
				`maxConcurrency: 8, navigationTimeoutSecs: 180`,
		},
		{"Crawlee's sitemaps", `Sitemap.load(url, process.env.https_proxy)`},
	}},
	{[]string{"chrom", "headless_shell"}, []Remedy{
		{"Playwright", `proxy: { server: process.env.https_proxy }, args: process.env.CHROME_EXTRA_FLAGS.split(' ')`},
	}},
	{[]string{"java"}, []Remedy{
		{"Apache HttpClient", `HttpClients.createSystem()`},
	}},
	{[]string{"php"}, []Remedy{
		{
			"file_get_contents",
			`stream_context_set_default(['http' => ['proxy' => str_replace('http:', 'tcp:', getenv('https_proxy'))]])`,
		},
	}},
	{[]string{"ruby"}, []Remedy{
		{"Mechanize", `set_proxy(ENV['https_proxy'], nil)`},
	}},
}

// Remedies returns those for the clients that may be running in an executable.
func Remedies(executable string) []Remedy {
	isPrefix := func(name string) bool { return strings.HasPrefix(executable, name) }
	for _, row := range remedies {
		if slices.ContainsFunc(row.executables, isPrefix) {
			return row.remedies
		}
	}
	// A program in Go has a name of its own, so any unknown one may be that.
	return []Remedy{{"a Transport in Go", `Proxy: http.ProxyFromEnvironment`}}
}
