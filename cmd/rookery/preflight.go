package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// preflight judges a start with this configuration on this machine, and changes nothing. `up` stops at what is fatal
// here, and `check` prints all of it. engine is nil for a witness. The address is the peer's, unless something is fatal.
func preflight(ctx context.Context, cfg config, engine runtime.Runtime) (all []check.Finding, address netip.Addr) {
	fatal := func(what string, err error) {
		if err != nil {
			all = append(all, check.Finding{What: what, Level: check.Fatal, Found: err.Error()})
		}
	}
	if err := incompleteBuild(); err != nil {
		all = append(all, check.Finding{What: "program", Level: check.Warn, Found: err.Error()})
	}
	if engine != nil {
		if all = append(all, check.Root()); check.FirstFatal(all) != nil {
			return all, address
		}
	}
	dataDir := check.DataDir
	if there, err := identity.Exists(cfg.DataDir); err == nil && there { // standing reports the error
		dataDir = check.DataDirOfPeer
	}
	all = append(append(all, dataDir(cfg.DataDir)), ports(ctx, cfg, engine == nil)...)
	if engine != nil {
		all = append(all, check.Engine(ctx, engine, cfg.PodmanSocket, check.Versions{Check: podman.CheckVersion, Lacks: podman.Lacks})...)
		fatal("configuration", cfg.usable())
		fatal("watchdog", fence.System{Dir: fence.Dir(cfg.DataDir), Watchdog: cfg.Watchdog}.CheckWatchdog())
	}
	if cfg.checking && cluster.IsClone(cfg.DataDir) { // a start goes further, to tell the original
		all = append(all, check.Finding{What: "identity", Level: check.Fatal,
			Found: "this machine is a clone: another one was found running with the same keys",
			Cure: "save what you need of its volumes, type `rookery reset`, and join under another name; " +
				"`rookery up` says how to take the other's place instead"})
	}
	id, err := cfg.standing()
	if quoted := cfg.curlyQuoted(); err != nil && len(quoted) > 0 {
		err = fmt.Errorf("%w (%s has curly quotes, which count as part of the value)", err, strings.Join(quoted, ", "))
	}
	if fatal("identity", err); err != nil {
		return all, address
	}
	all = append(all, cfg.mistakes(fatalIf(id == nil || cfg.checking), engine == nil)...)
	settings, err := cfg.clusterSettings()
	if fatal("identity", err); err != nil {
		return all, address
	}
	if engine != nil {
		all = append(all, cfg.judgeMendable(id == nil)...)
		all = append(all, cfg.doubts(settings)...)
	}
	all = append(all, cfg.judgeAddresses(settings, id == nil)...)
	address, err = cfg.address(ctx, settings)
	fatal("address", err)
	return all, address
}

func ports(ctx context.Context, cfg config, witness bool) []check.Finding {
	switch pid, err := daemon.Running(cfg.DataDir); {
	case err != nil || pid != 0:
		return []check.Finding{{What: "ports", Level: check.OK, Found: fmt.Sprintf("used by this machine's peer, process %d", pid)}}
	case witness:
		return check.Ports(cfg.peerPorts())
	}
	return check.Ports(listeners(ctx, cfg))
}

// usable tries the settings that only a peer with pods reads, with the files that they name.
func (c *config) usable() error {
	if _, err := c.Backup.backups(); err != nil {
		return err
	}
	if _, err := c.Audit.rules(); err != nil {
		return err
	}
	return errors.Join(c.canLog("audit-log", c.Audit.Log), c.canLog("ingress-access-log", c.Ingress.AccessLog))
}

// canLog is nil if a log can be written at a path, or if there is none.
func (c *config) canLog(setting, path string) error {
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY|unix.O_NONBLOCK, 0)
	switch dir := filepath.Dir(path); {
	case err == nil:
		err = f.Close()
	case errors.Is(err, unix.ENXIO): // a pipe whose reader comes later
		return nil
	case errors.Is(err, fs.ErrNotExist) && dir == filepath.Clean(c.DataDir): // which the start makes
		return nil
	case errors.Is(err, fs.ErrNotExist):
		if err = unix.Access(dir, unix.W_OK); err != nil {
			err = fmt.Errorf("the directory %s cannot be written: %w; make it, or choose another", dir, err)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}

// judgeMendable is fatal only at the first start. A peer starts in spite of these.
func (c *config) judgeMendable(first bool) (all []check.Finding) {
	level := fatalIf(first)
	if wrong := metavalidation.ValidateLabels(c.Labels, field.NewPath("labels")); len(wrong) > 0 {
		all = append(all, check.Finding{What: "configuration", Level: level, Found: wrong[0].Error(), Cure: "correct the setting `labels`"})
	}
	solver, err := c.Ingress.ACMEDNS.load(c.Ingress.ACME)
	if err == nil {
		err = solver.Validate()
	}
	if err != nil {
		all = append(all, check.Finding{What: "ingress-acme-dns", Level: level, Found: err.Error(), Cure: "correct that file"})
	}
	return all
}

func (c *config) judgeAddresses(settings identity.Settings, first bool) []check.Finding {
	has, err := check.LocalNetworks()
	if err != nil {
		return []check.Finding{{What: "address", Level: check.Warn, Found: err.Error(), Cure: "see `ip address`"}}
	}
	plan := check.AddressPlan{Local: has, First: first}
	plan.Advertised, _ = netip.ParseAddr(c.AdvertiseAddress) // what is no address is told by config.address
	if !first || len(c.Join) == 0 {                          // else the cluster's networks are not known yet
		plan.Cluster = settings.Networks()
	}
	all := plan.Findings()
	pool, _ := c.balancerAddresses() // which validate has read
	for _, r := range pool {
		if i := slices.IndexFunc(has, func(p netip.Prefix) bool { return r.Contains(p.Addr()) }); i >= 0 && r.First != r.Last {
			all = append(all, check.Finding{What: "load-balancer-addresses", Level: fatalIf(first),
				Found: fmt.Sprintf("%s-%s has this machine's own address %s, and may have the router's", r.First, r.Last, has[i].Addr()),
				Cure:  "name only addresses that nothing on the LAN has and its DHCP does not give out, such as 192.168.1.240-192.168.1.250"})
		}
		if len(has) > 0 && !slices.ContainsFunc(has, func(p netip.Prefix) bool { return p.Contains(r.First) || p.Contains(r.Last) }) {
			all = append(all, check.Finding{What: "load-balancer-addresses", Level: check.Warn,
				Found: fmt.Sprintf("%s-%s is in none of this machine's networks %v", r.First, r.Last, has),
				Cure:  "name free addresses of your LAN, unless another peer is in that network or a router sends it here"})
		}
	}
	return all
}

func fatalIf(first bool) check.Level {
	if first {
		return check.Fatal
	}
	return check.Warn
}
