package main

import (
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cluster/identity"
)

// keepName gives a peer its stored name, unless a name is set. The hostname is only the default of the first start:
// DHCP or an administrator may change it later, and nobody may be there to start the peer again.
func (c *config) keepName(flags *pflag.FlagSet) {
	if flags.Changed("name") {
		return
	}
	if id, err := identity.Load(c.DataDir); err == nil { // else there is none yet, or the start says what is wrong with it
		c.Name = id.Name()
	}
}
