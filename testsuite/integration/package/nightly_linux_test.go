//go:build tools

package packaging

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const nightlyPage = "docs/guides/nightly.md"

// fakeScrapy notes each SIGTERM. Like Scrapy, it makes further requests after the first, and then exits with 0.
const fakeScrapy = `#!/bin/bash
trap 'echo signal >>notes' TERM
echo started >>notes
until grep -q signal notes; do sleep 0.1; done
sleep 2
exec 3<>/dev/tcp/127.0.0.1/${http_proxy##*:}
printf 'GET %s HTTP/1.0\r\n\r\n' "$(<site)" >&3
head -n 1 <&3 >>notes
`

// installNightlyUnits installs the units of nightlyPage as they are, with a script in place of Scrapy.
func installNightlyUnits(m *machine, scrapy string) {
	site := testsite.Start(m.t, testsite.Options{Listen: m.listen})
	m.run(fmt.Sprintf(`useradd --create-home ann; cd /home/ann
		mkdir -p shopbot venv/bin; echo %s/ >shopbot/site
		cat >venv/bin/scrapy <<'END'%sEND
		chmod +x venv/bin/scrapy; chown -R ann .
		sudo -iu ann egressfleet init crawl --provider local --agent ShopBot`, site.Plain.URL, "\n"+scrapy))
	m.allowLoopback("ann", "/home/ann/crawl")
	for _, block := range manual.Blocks(fleettest.ReadRepoFile(m.t, nightlyPage)) {
		if block.Language == "ini" {
			m.run("cat >/etc/systemd/system/" + block.File + " <<'END'\n" + block.Code + "END")
		}
	}
	require.Empty(m.t, m.run("systemd-analyze verify crawl.timer crawl.service"))
}

// timerStopsTheCrawlCleanly stops the crawl as a shutdown would.
func timerStopsTheCrawlCleanly(m *machine) {
	installNightlyUnits(m, fakeScrapy)

	// The timer has missed a night.
	m.run("mkdir -p /var/lib/systemd/timers; touch --date '2 days ago' /var/lib/systemd/timers/stamp-crawl.timer")
	m.run(fleettest.ShellBlock(m.t, nightlyPage, "crawl.timer"))
	const notes = "/home/ann/shopbot/notes"
	fleettest.Eventually(m.t, func() bool { return m.succeeds("test -s " + notes) })
	m.run("systemctl stop crawl")

	require.Equal(m.t, []string{"started", "signal", "200", "OK"}, strings.Fields(m.run("sed 's,^HTTP/1..,,' "+notes)))
	require.Contains(m.t, m.run("cat /home/ann/shopbot/last.json"), `"cutShortBy": "SIGTERM"`)
	require.Contains(m.t, m.run("cat /home/ann/shopbot/last.json"), `"exitCode": 143`)
	require.Equal(m.t, "inactive", m.run("systemctl show --value --property ActiveState crawl"), "the unit has failed")
	require.Contains(m.t, m.run("journalctl --unit crawl --output cat"), "no instance is left")
}

// patientScrapy makes its one request when the file "finish" appears.
const patientScrapy = `#!/bin/bash
touch started
until [ -e finish ]; do sleep 0.1; done
exec 3<>/dev/tcp/127.0.0.1/${http_proxy##*:}
printf 'GET %s HTTP/1.0\r\n\r\n' "$(<site)" >&3
head -n 1 <&3 >notes
`

// secondUnitOutlivesTheFirst ends the crawl of the unit that has started the fleet, and then stops that unit too.
func secondUnitOutlivesTheFirst(m *machine) {
	installNightlyUnits(m, patientScrapy)
	m.run(`cp -a /home/ann/shopbot /home/ann/newsbot; cd /etc/systemd/system
		sed s/shopbot/newsbot/ crawl.service >news.service; systemctl daemon-reload`)
	await := func(script string) { fleettest.Eventually(m.t, func() bool { return m.succeeds(script) }, script) }
	m.run("systemctl start crawl")
	await("test -e /home/ann/shopbot/started")
	m.run("systemctl start news")
	await("test -e /home/ann/newsbot/started")

	const notices = `test "$(journalctl --unit crawl | grep -c 'waiting for the other runs')" = `
	m.run("touch /home/ann/shopbot/finish")
	await(notices + "1")
	m.run("systemctl stop --no-block crawl")
	await(notices + "2")

	m.run("touch /home/ann/newsbot/finish")
	for unit, project := range map[string]string{"crawl": "shopbot", "news": "newsbot"} {
		await(`test "$(systemctl show --value --property ActiveState ` + unit + `)" = inactive`)
		require.Contains(m.t, m.run("cat /home/ann/"+project+"/notes"), "200 OK")
		require.Contains(m.t, m.run("cat /home/ann/"+project+"/last.json"), `"exitCode": 0`)
	}
	require.Contains(m.t, m.run("journalctl --unit news --output cat"), "no instance is left")
}
