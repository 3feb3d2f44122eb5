package config

// Identity says who the crawler is.
type Identity struct {
	Agent string // the product token of robots.txt; optional
}

func identitySettings() []setting {
	return []setting{
		{
			"gateway.identity.agent", "gateway-identity-agent", "", "the crawler's name in robots.txt, such as ShopBot; " +
				"unset follows the rules for *",
			func(c *Config, v string) error { c.Gateway.Identity.Agent = v; return nil },
		},
	}
}
