package hcloudfake

type location struct {
	ID          int64   `json:"id"`
	Name        string  `json:"name"`
	NetworkZone string  `json:"network_zone"`
	Country     string  `json:"country"`
	City        string  `json:"city"`
	Description string  `json:"description"`
	Latitude    float64 `json:"latitude"`
	Longitude   float64 `json:"longitude"`
}

var (
	locations = []location{
		{ID: 1, Name: "fsn1", NetworkZone: "eu-central", Country: "DE", City: "Falkenstein"},
		{ID: 2, Name: "nbg1", NetworkZone: "eu-central", Country: "DE", City: "Nuremberg"},
		{ID: 3, Name: "hel1", NetworkZone: "eu-central", Country: "FI", City: "Helsinki"},
		{ID: 4, Name: "ash", NetworkZone: "us-east", Country: "US", City: "Ashburn, VA"},
		{ID: 5, Name: "hil", NetworkZone: "us-west", Country: "US", City: "Hillsboro, OR"},
	}
	// serverTypes holds the network zones that offer each type.
	serverTypes = map[string][]string{"cx23": {"eu-central"}, "cx33": {"eu-central"}, "cpx11": {"us-east", "us-west"}}
	// images holds two system images and the ID of a snapshot.
	images = []string{"ubuntu-24.04", "debian-12", "4711"}
)

func locationNamed(name string) location {
	for _, l := range locations {
		if l.Name == name {
			return l
		}
	}
	return location{}
}

func (s *Server) listLocations(r request) response { return list(s, r, "locations", locations) }

func renderServerType(name string) object {
	return object{
		"id": 1, "name": name, "description": name, "architecture": "x86", "cores": 2, "cpu_type": "shared",
		"memory": 4, "disk": 40, "storage_type": "local", "deprecated": false, "locations": []object{},
		"prices": []object{},
	}
}
