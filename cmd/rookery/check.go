package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func checkCommand() *cobra.Command {
	cfg := config{checking: true}
	var pod bool
	c := &cobra.Command{Use: "check", Short: "Show what this machine lacks to be a peer, with the cures", Args: cobra.NoArgs,
		Example: `  sudo rookery check
  # Also prove that a pod runs here
  sudo rookery check --pod
  # Try a setting before it goes into the configuration
  sudo rookery check --lan-zone home.arpa -o json`,
		Long: `Judges this machine and its configuration as 'rookery up' with the same flags would, and changes nothing.
It takes every setting that 'rookery up --help' lists, and fails if a finding is fatal.

With --pod it also starts one small pod, which reads its mounts, resolves a name, signals a child
and exceeds its memory limit. That needs no registry, and leaves nothing behind.`}
	c.Flags().BoolVar(&pod, "pod", false, "also prove that a pod runs here, by starting one")
	output := cli.OutputFlag(c)
	cli.Group(c.Flags(), "Checking", "pod", "output")
	cfg.flags(c.Flags())
	showOnly(c.Flags(), "Checking", groupPeer, groupJoining)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := cfg.read(c.Flags()); err != nil {
			return err
		}
		all, err := checkMachine(c.Context(), cfg, pod)
		if err != nil {
			return err
		}
		out := c.OutOrStdout()
		if err := output.Print(out, checkResultOf(all), func() error { return printFindings(out, all) }); err != nil {
			return err
		}
		return cfg.verdict(all)
	}
	return c
}

// verdict is an error if one of the findings is fatal.
func (c *config) verdict(all []check.Finding) error {
	if check.FirstFatal(all) == nil {
		return nil
	}
	const cure = "fix the checks marked fatal and run this again"
	switch isPeer, err := identity.Exists(c.DataDir); {
	case err != nil: // without root
		return errors.New("this machine has not passed the check; " + cure)
	case isPeer:
		return errors.New("this machine is a peer, but has not passed the check; " + cure)
	}
	return errors.New("this machine cannot be a peer yet; " + cure)
}

// checkResult is what `check -o json` prints.
type checkResult struct {
	Passed   bool           `json:"passed"` // no finding is fatal
	Findings []checkFinding `json:"findings"`
}

type checkFinding struct {
	What  string      `json:"what"`
	Level check.Level `json:"level"`
	Found string      `json:"found"`
	Cure  string      `json:"cure,omitempty"`
}

func checkResultOf(all []check.Finding) checkResult {
	result := checkResult{Passed: check.FirstFatal(all) == nil}
	for _, f := range all {
		if f.Level == check.OK {
			f.Cure = ""
		}
		result.Findings = append(result.Findings, checkFinding(f))
	}
	return result
}

// checkMachine is the preflight, and what is good to know beside it.
func checkMachine(ctx context.Context, cfg config, pod bool) ([]check.Finding, error) {
	witness, err := cfg.witnesses()
	if err != nil && !errors.Is(err, fs.ErrPermission) { // preflight says what to do about that
		return nil, err
	}
	if witness && pod {
		return nil, errors.New("this machine is a witness and runs no pods: leave out --pod")
	}
	if witness {
		all, _ := preflight(ctx, cfg, nil)
		return append(append(all, addressConflicts(ctx)...), check.Clock(time.Now())), nil
	}
	engine, err := cfg.engine(slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	all, _ := preflight(ctx, cfg, engine)
	all = append(all, addressConflicts(ctx)...)
	settings, err := cfg.clusterSettings()
	if err != nil { // which preflight has said
		if settings, err = cfg.settings(); err != nil {
			return nil, err
		}
	}
	all = append(all, kernel(ctx, cfg, settings)...)
	all = append(all, cfg.probed(ctx)...)
	all = append(all, check.Clock(time.Now()), check.Init(ctx), check.Btrfs(), check.LocalSizes(cfg.DataDir))
	call, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if info, err := engine.Info(call); err == nil && info.StoreDir != "" {
		all = append(all, checkStorage(info.StoreDir))
	} else if at, err := (&storage{dir: cfg.DataDir}).place(); err == nil && at != "" {
		all = append(all, checkStorage(at))
	}
	if pod && check.FirstFatal(all) != nil {
		all = append(all, check.Finding{What: "pod", Level: check.Warn, Found: "not run", Cure: "first fix the checks marked fatal"})
	} else if pod {
		all = append(all, checkPod(ctx, cfg, engine)...)
	}
	return all, nil
}

// peerPorts are those that every peer opens, also a witness.
func (c *config) peerPorts() []check.Port {
	return []check.Port{
		{Network: "tcp", Number: c.Port, Or: "choose another port for the API with --port"},
		{Network: "tcp", Number: c.GossipPort, Or: "choose another port for gossip with --gossip-port"},
		{Network: "udp", Number: c.GossipPort, Or: "choose another port for gossip with --gossip-port"},
	}
}

// listeners are the ports that a peer opens, now or when the first Ingress is made.
func listeners(ctx context.Context, cfg config) []check.Port {
	all := cfg.peerPorts()
	for _, open := range []struct {
		flag    string
		port    uint16
		without string
	}{
		{"--ingress-http", cfg.Ingress.HTTP, "this peer would not serve Ingresses there"}, {"--ingress-https", cfg.Ingress.HTTPS, "this peer would not serve Ingresses there"},
		{"--kubelet-port", cfg.KubeletPort, "monitoring would not find this peer's pods"},
	} {
		if open.port != 0 {
			all = append(all, check.Port{Network: "tcp", Number: open.port, Without: open.without, Or: "choose another port with " + open.flag + " (0: none)"})
		}
	}
	dns := func(at netip.Addr, port uint16, without, cure string) {
		for _, network := range []string{"udp", "tcp"} {
			all = append(all, check.Port{Network: network, Address: at, Number: port, Without: without, Or: cure})
		}
	}
	if !cfg.Names.serves() {
		return all
	}
	// What is wrong with the configuration has been said, and an address that is not there is the start's to tell.
	made, _ := cfg.clusterSettings()
	lan, err := cfg.Names.listen()
	if err == nil && len(lan) == 0 {
		if at, err := cfg.address(ctx, made); err == nil && at.IsValid() {
			lan = append(lan, netip.AddrPortFrom(at, 53))
		}
	}
	for _, a := range lan {
		dns(a.Addr(), a.Port(), "the LAN could not resolve names here", fmt.Sprintf("give the setting `lan-dns` another "+
			"address or port, such as %s, and have the other DNS server forward lan-zone to it", netip.AddrPortFrom(a.Addr(), 1053)))
	}
	return all
}

// kernel is what package network needs of it, and of others' firewalls, for the cluster's pods.
func kernel(ctx context.Context, cfg config, settings identity.Settings) (all []check.Finding) {
	var pods []netip.Prefix
	for _, r := range settings.Ranges() {
		pods = append(pods, r.PodCIDR)
	}
	for _, f := range cfg.networkFeatures(ctx, pods, settings) {
		found := check.Finding{What: "kernel: " + f.Name, Level: check.OK, Found: f.Detail, Cure: f.Cure}
		switch {
		case f.OK:
		case f.Required:
			found.Level = check.Fatal
		default:
			found.Level = check.Warn
		}
		all = append(all, found)
	}
	return all
}

func printFindings(out io.Writer, all []check.Finding) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s\t%s\n", f.Level, f.What, f.Found)
		if f.Level != check.OK && f.Cure != "" {
			fmt.Fprintf(w, "\t\t-> %s\n", f.Cure)
		}
	}
	return w.Flush()
}
