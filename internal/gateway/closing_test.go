package gateway

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// scriptedSite answers each line of a tunnel by following its words: it waits for a duration such as
// "2s", and sends any other word.
var scriptedSite = httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
	_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n"+u.Metadata.Name+"\n")
	for lines := bufio.NewScanner(c); lines.Scan(); {
		for word := range strings.FieldsSeq(lines.Text()) {
			if d, err := time.ParseDuration(word); err == nil {
				<-time.After(d)
			} else if _, err := io.WriteString(c, word); err != nil {
				return
			}
		}
	}
})
