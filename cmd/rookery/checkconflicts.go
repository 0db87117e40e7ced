package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"sync"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/network/announce"
)

// addressConflicts finds other devices that have one of the machine's addresses. It asks for all of them, because the
// peer may advertise any.
func addressConflicts(ctx context.Context) []check.Finding {
	local, _ := check.LocalNetworks() // preflight reports the error
	found := make([][]check.Finding, len(local))
	var asking sync.WaitGroup
	for i, network := range local {
		asking.Go(func() { found[i] = addressConflict(ctx, network.Addr()) })
	}
	asking.Wait()
	return slices.Concat(found...)
}

func addressConflict(ctx context.Context, address netip.Addr) []check.Finding {
	switch mac, err := announce.Rival(ctx, address); {
	case mac != nil:
		return []check.Finding{{What: "address", Level: check.Warn, Cure: announce.RivalCure,
			Found: fmt.Sprintf("the device with the MAC address %s also uses this machine's address %s", mac, address)}}
	case err != nil && !errors.Is(err, fs.ErrPermission): // without root, nothing can be asked
		return []check.Finding{{What: "address", Level: check.Warn, Cure: "see `ip address`",
			Found: fmt.Sprintf("could not ask the LAN whether another device uses %s: %v", address, err)}}
	}
	return nil
}
