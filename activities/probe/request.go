package probe

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
)

const (
	// maxResponseBytes limits the headers and body of the target's response.
	maxResponseBytes = 16 << 10
	// maxBodyBytes is enough for an IP address in JSON.
	maxBodyBytes = 1 << 10
)

// fetchEgressIP sends one GET to the target. It returns the client address that the target
// reports, if any, and a description of the response. A failed request does not fail the probe,
// because the TLS handshake has already verified the tunnel.
func fetchEgressIP(conn io.ReadWriter, target Target) (netip.Addr, string) {
	_, err := io.WriteString(conn, "GET "+target.path()+" HTTP/1.1\r\nHost: "+hostHeader(target)+
		"\r\nUser-Agent: egressfleet-probe\r\nAccept: application/json, text/plain, */*\r\nConnection: close\r\n\r\n")
	if err != nil {
		return netip.Addr{}, "the request could not be sent"
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponseBytes)), nil)
	if err != nil {
		return netip.Addr{}, "the target sent no response"
	}
	defer func() { _ = resp.Body.Close() }()
	status := "the target returned " + strconv.Itoa(resp.StatusCode)
	if resp.StatusCode != http.StatusOK {
		return netip.Addr{}, status
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes)) // the address is optional
	return parseEgressIP(body), status
}

func hostHeader(target Target) string {
	if target.Port == defaultPort {
		return strings.TrimSuffix(target.Address(), ":"+strconv.Itoa(defaultPort))
	}
	return target.Address()
}

// parseEgressIP accepts {"ip": "203.0.113.7"} or a bare address, and otherwise returns zero.
func parseEgressIP(body []byte) netip.Addr {
	text := strings.TrimSpace(string(body))
	var document struct {
		IP string `json:"ip"`
	}
	if json.Unmarshal(body, &document) == nil && document.IP != "" {
		text = document.IP
	}
	address, err := netip.ParseAddr(text)
	if err != nil || address.Zone() != "" {
		return netip.Addr{}
	}
	return address.Unmap()
}
