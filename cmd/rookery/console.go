package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
	"github.com/rundigitalplatform/rookery/control/apiserver"
)

func consoleCommand() *cobra.Command {
	var address string
	var qr bool
	c := &cobra.Command{
		Use: "console", Short: "Print an address to look at the cluster with a browser", Args: cobra.NoArgs,
		Long: `Prints an address that signs you in, with the rights that you have here. It works once,
within ten minutes; the session lasts twelve hours at most. Add a user there, to sign in with a password from then on.`,
		Example: "  rookery console\n  rookery console --address 192.168.1.10:6443",
		RunE: func(c *cobra.Command, _ []string) error {
			host, site, err := consoleHosts(c.Context(), address)
			if err != nil {
				return err
			}
			var link apiserver.SessionToken
			if err := callSessions(c.Context(), http.MethodPost, apiserver.SessionPath, &link); err != nil {
				return fmt.Errorf("ask for a session: %w", err)
			}
			if site != "" && link.Warning == "" { // else only this peer knows the link
				host = site
			}
			at := url.URL{Scheme: "https", Host: host, Path: console.Path, Fragment: "link=" + link.Token}
			fmt.Fprintln(c.OutOrStdout(), at.String())
			fmt.Fprintln(c.ErrOrStderr(), "It works once, within ten minutes. The browser warns unless it has imported what `rookery lan-ca` prints.")
			if link.Warning != "" {
				fmt.Fprintln(c.ErrOrStderr(), link.Warning)
			}
			if qr || !c.Flags().Changed("qr") && cli.IsTerminal(c.OutOrStdout()) {
				return execKubectl([]string{handover.QR}, []string{handover.QRText + "=" + at.String()})
			}
			return nil
		},
	}
	c.Flags().StringVar(&address, "address", "",
		"HOST, HOST:PORT or URL at which the browser reaches a peer (default: the site's address, or else the peer's)")
	c.Flags().BoolVar(&qr, "qr", false, "also draw the address as a QR code, for a phone (default: on a terminal)")
	return c
}

// consoleHosts are HOST:PORT of the given address, or for "" that of the kubeconfig's peer, as others reach it. On a peer,
// site is that of the site's address, if it has one.
func consoleHosts(ctx context.Context, address string) (host, site string, _ error) {
	cfg, err := clientConfig()
	if err != nil {
		return "", "", err
	}
	server, _, err := rest.DefaultServerUrlFor(cfg)
	if err != nil {
		return "", "", fmt.Errorf("read kubeconfig: %w", err)
	}
	if address != "" {
		given, err := apiURL(address, server.Port())
		if err != nil {
			return "", "", fmt.Errorf("--address: %w", err)
		}
		return given.Host, "", nil
	}
	if ip, err := netip.ParseAddr(server.Hostname()); err != nil || !ip.IsLoopback() {
		return server.Host, "", nil
	}
	client, err := adminClient(cfg)
	if err != nil {
		return "", "", err
	}
	peers, err := client.Peers(ctx)
	if err != nil {
		return "", "", fmt.Errorf("ask for this peer's address: %w", err)
	}
	host = server.Host
	if i := slices.IndexFunc(peers, func(p adminapi.PeerInfo) bool { return p.Self }); i >= 0 {
		host = net.JoinHostPort(peers[i].Address, server.Port())
	}
	if addr := adminapi.SiteAddressOf(peers); addr != "" {
		site = net.JoinHostPort(addr, server.Port())
	}
	return host, site, nil
}
