package config

import (
	"cmp"
	"fmt"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
)

// Identity says who the crawler is.
type Identity struct {
	Agent string // the product token of robots.txt; optional
}

func identitySettings() []setting {
	return []setting{
		{
			"gateway.identity.agent", "gateway-identity-agent", "", "the crawler's name in robots.txt, such as ShopBot; " +
				"unset follows the rules for *",
			func(c *Config, v string) error { return setAgent(&c.Gateway.Identity.Agent, v) },
		},
	}
}

func setAgent(agent *string, value string) error {
	if token := robots.ProductToken(value); token != value {
		return fmt.Errorf(`%q is not a product token; use only letters, "_" and "-", without a version, such as %q`,
			value, cmp.Or(token, "ShopBot"))
	}
	*agent = value
	return nil
}
