package hcloudfake

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

const (
	vatPercent    = 19
	ipv4Monthly   = 0.5
	billableHours = 624     // after which the monthly price caps the hourly one
	terabyte      = 1 << 40 // the API reports 20 TB as 21990232555520 bytes
)

// traffic holds a server's included terabytes, and the price of each further one, by network zone.
var traffic = map[string]struct{ included, price float64 }{
	"eu-central": {20, 1}, "us-east": {1, 1}, "us-west": {1, 1}, "ap-southeast": {0.5, 7.4},
}

func amount(net float64) object {
	return object{"net": fmt.Sprintf("%.10f", net), "gross": fmt.Sprintf("%.16f", net*(100+vatPercent)/100)}
}

func rent(l location, monthly float64) object {
	return object{"location": l.Name, "price_monthly": amount(monthly), "price_hourly": amount(monthly / billableHours)}
}

func (t serverType) prices() (all []object) {
	for _, l := range t.locations() {
		p, tariff := rent(l, t.monthly[l.NetworkZone]), traffic[l.NetworkZone]
		p["included_traffic"], p["price_per_tb_traffic"] = int64(tariff.included*terabyte), amount(tariff.price)
		all = append(all, p)
	}
	return all
}

func (s *Server) getPricing(request) response {
	var types, ipv4, ipv6 []object
	for _, t := range serverTypes {
		types = append(types, object{"id": t.id, "name": t.name, "prices": t.prices()})
	}
	for _, l := range locations {
		ipv4, ipv6 = append(ipv4, rent(l, ipv4Monthly)), append(ipv6, rent(l, 0))
	}
	return restfake.JSON(http.StatusOK, object{"pricing": object{
		"currency": cmp.Or(s.opts.Currency, "EUR"), "vat_rate": fmt.Sprint(vatPercent), "server_types": types,
		"primary_ips": []object{{"type": "ipv6", "prices": ipv6}, {"type": "ipv4", "prices": ipv4}},
		"floating_ip": object{"price_monthly": amount(3)}, "floating_ips": []object{}, "load_balancer_types": []object{},
		"image": object{"price_per_gb_month": amount(0.01)}, "volume": object{"price_per_gb_month": amount(0.05)},
		"server_backup": object{"percentage": "20"},
	}})
}

// Rental is the time for which the project has had a server.
type Rental struct {
	Created, Ended time.Time // Ended is zero while the server exists
	Hourly         float64   // net, with its IPv4 address
}

// Rentals returns those of all servers so far, oldest first.
func (s *Server) Rentals() (all []Rental) {
	defer s.lock()()
	for _, srv := range s.servers {
		monthly := typeNamed(srv.ServerType).monthly[locationNamed(srv.Location).NetworkZone]
		if srv.ipv4.IsValid() {
			monthly += ipv4Monthly
		}
		all = append(all, Rental{Created: srv.created, Ended: srv.deleted, Hourly: monthly / billableHours})
	}
	return all
}
