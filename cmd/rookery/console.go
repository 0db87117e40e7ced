package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/apiserver"
	"github.com/rundigitalplatform/rookery/cmd/rookery/cli"
	"github.com/rundigitalplatform/rookery/cmd/rookery/kubectl"
	"github.com/rundigitalplatform/rookery/cmd/rookery/kubectl/handover"
	"github.com/rundigitalplatform/rookery/console"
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
			host, err := consoleHost(c.Context(), address)
			if err != nil {
				return err
			}
			var link apiserver.SessionToken
			if err := callSessions(c.Context(), http.MethodPost, apiserver.SessionPath, &link); err != nil {
				return fmt.Errorf("ask for a session: %w", err)
			}
			at := url.URL{Scheme: "https", Host: host, Path: console.Path, Fragment: "link=" + link.Token}
			fmt.Fprintln(c.OutOrStdout(), at.String())
			fmt.Fprintln(c.ErrOrStderr(), "It works once, within ten minutes. The browser warns unless it has imported what `rookery lan-ca` prints.")
			if link.Warning != "" {
				fmt.Fprintln(c.ErrOrStderr(), link.Warning)
			}
			if qr || !c.Flags().Changed("qr") && cli.IsTerminal(c.OutOrStdout()) {
				return kubectl.Exec([]string{handover.QR}, []string{handover.QRText + "=" + at.String()})
			}
			return nil
		},
	}
	c.Flags().StringVar(&address, "address", "",
		"HOST, HOST:PORT or URL at which the browser reaches a peer (default: as other machines do)")
	c.Flags().BoolVar(&qr, "qr", false, "also draw the address as a QR code, for a phone (default: on a terminal)")
	return c
}

// consoleHost is HOST:PORT of the given address, or for "" that of the kubeconfig's peer, as others reach it.
func consoleHost(ctx context.Context, address string) (string, error) {
	cfg, err := clientConfig()
	if err != nil {
		return "", err
	}
	server, _, err := rest.DefaultServerUrlFor(cfg)
	if err != nil {
		return "", fmt.Errorf("read kubeconfig: %w", err)
	}
	if address != "" {
		given, err := apiURL(address, server.Port())
		if err != nil {
			return "", fmt.Errorf("--address: %w", err)
		}
		return given.Host, nil
	}
	if ip, err := netip.ParseAddr(server.Hostname()); err != nil || !ip.IsLoopback() {
		return server.Host, nil
	}
	client, err := adminClient(cfg)
	if err != nil {
		return "", err
	}
	peers, err := client.Peers(ctx)
	if err != nil {
		return "", fmt.Errorf("ask for this peer's address: %w", err)
	}
	for _, p := range peers {
		if p.Self {
			return net.JoinHostPort(p.Address, server.Port()), nil
		}
	}
	return server.Host, nil
}
