package main

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// validate refuses what cannot work, in the user's words.
func (c *config) validate() error {
	if c.Name == "" {
		return errors.New("this machine has no hostname: give the peer a --name")
	}
	made, err := c.settings()
	if err != nil {
		return err
	}
	if err := overlay.ValidKind(c.Network); err != nil {
		return fmt.Errorf("--network: %w", err)
	}
	if _, _, err := c.nodePorts(); err != nil {
		return err
	}
	if err := c.validateBalancer(made.Networks()); err != nil {
		return err
	}
	if _, err := c.siteAddresses(); err != nil {
		return err
	}
	if !slices.Contains([]string{compose.LiveFolders, compose.CopiedFolders}, c.ComposeFolders) {
		return fmt.Errorf("--compose-folders is %q: write live or copy", c.ComposeFolders)
	}
	if err := spec.ValidSysctls(c.UnsafeSysctls); err != nil {
		return fmt.Errorf("--unsafe-sysctls: %w", err)
	}
	if _, err := c.Names.server(c.ClusterDomain); err != nil {
		return err
	}
	if _, err := c.Ingress.load(); err != nil {
		return err
	}
	if _, err := c.level(); err != nil {
		return err
	}
	if err := c.Images.validate(); err != nil {
		return err
	}
	if !filepath.IsAbs(c.DataDir) {
		return fmt.Errorf("--data-dir %q is not an absolute path", c.DataDir)
	}
	if err := c.Keys.validate(); err != nil {
		return err
	}
	if _, err := c.Resources.load(); err != nil {
		return err
	}
	if _, err := c.alertSettings(); err != nil {
		return err
	}
	_, err = c.OIDC.load()
	return err
}

// validateBalancer refuses addresses for load balancers that are in the cluster's own networks.
func (c *config) validateBalancer(cluster []netip.Prefix) error {
	ranges, err := c.balancerAddresses()
	if err != nil {
		return fmt.Errorf("--load-balancer-addresses: %w", err)
	}
	for _, r := range ranges {
		for _, own := range cluster {
			if own.Contains(r.First) || r.Contains(own.Masked().Addr()) {
				return fmt.Errorf("--load-balancer-addresses %s-%s: they have to be of the LAN, "+
					"not of the cluster's own networks", r.First, r.Last)
			}
		}
	}
	return nil
}

func (c *config) nodePorts() (first, count int, err error) {
	var last int
	if n, _ := fmt.Sscanf(c.NodePorts, "%d-%d", &first, &last); n != 2 || first < 1 || last < first || last > 65535 {
		return 0, 0, fmt.Errorf("--node-ports %q is not a range such as 30000-32767", c.NodePorts)
	}
	return first, last - first + 1, nil
}

func (c *config) level() (slog.Level, error) {
	var l slog.Level
	if err := l.UnmarshalText(bytes.ToUpper([]byte(c.LogLevel))); err != nil {
		return 0, fmt.Errorf("--log-level %q: use debug, info, warn or error", c.LogLevel)
	}
	return l, nil
}

// networks reads a setting that is a list of networks.
func networks(setting string, list []string) (all []netip.Prefix, err error) {
	for _, s := range list {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, fmt.Errorf("--%s %q is not a network such as 192.168.1.0/24", setting, s)
		}
		all = append(all, p.Masked())
	}
	return all, nil
}
