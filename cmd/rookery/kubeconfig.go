package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
	"github.com/rundigitalplatform/rookery/control/apiserver"
)

func kubeconfigCommand() *cobra.Command {
	var server string
	var who subject
	c := &cobra.Command{Use: "kubeconfig", Short: "Print a kubeconfig, for kubectl elsewhere", Args: cobra.NoArgs,
		Long: `Print a kubeconfig with a new client certificate, for a machine that is no
peer: an administrator's, or with --user somebody's who may do what roles grant.
Run it on a peer. Its server is the site's address, or else this peer's. It lists
the peers too, and rookery tries those while the server is down. A certificate
cannot be taken back before it expires; taking the role away works at once.`,
		Example: `  rookery kubeconfig --user bob --group developers --expires 30d > bob.kubeconfig
  rookery create rolebinding developers --clusterrole=edit --group=developers -n shop`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := who.complete(); err != nil {
				return err
			}
			cfg, err := readConfig()
			if err != nil {
				return err
			}
			id, err := identity.Load(cfg.DataDir)
			if err != nil {
				return fmt.Errorf("%w; run this on a peer, as root", err)
			}
			var peers []string
			port := strconv.Itoa(int(cfg.Port))
			if server == "" {
				addr, err := cfg.address(c.Context(), id.Settings())
				if err != nil {
					return err
				}
				peers = []string{"https://" + net.JoinHostPort(addr.String(), port)}
				site, others, err := askServers(c.Context(), id.KubeconfigPath())
				if err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "It names only this peer, since the daemon did not tell the others: %v\n", err)
				}
				server, peers = cmp.Or(site, peers[0]), append(peers, others...)
			}
			at, err := apiURL(server, port)
			if err != nil {
				return fmt.Errorf("--server: %w", err)
			}
			data, err := id.Kubeconfig(at.String(), who.user, who.groups, who.expires)
			if err == nil && len(peers) > 1 {
				data, err = failover.WithPeers(data, peers)
			}
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(data)
			fmt.Fprint(c.ErrOrStderr(), who.hint())
			return err
		}}
	f := c.Flags()
	f.StringVar(&server, "server", "", "HOST, HOST:PORT or URL of the peer to ask (default: the site's address, or else this peer's)")
	f.StringVar(&who.user, "user", "", "name of a user who is no administrator")
	f.StringSliceVar(&who.groups, "group", nil, "a group of the user; may be repeated")
	f.Var(cli.Duration(&who.expires, 0), "expires",
		"how long the certificate is good for, such as 30d (default: an administrator's 10 years, a user's one)")
	return cli.Local(c)
}

// askServers asks the peer of a kubeconfig for the URLs of the API: at the site's address, if it has one, and at the
// other peers.
func askServers(ctx context.Context, kubeconfig string) (site string, others []string, _ error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return "", nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	cfg.Timeout = 10 * time.Second // a daemon that hangs is not to keep anybody from a kubeconfig
	api, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return "", nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	var info apiserver.SessionInfo
	if err := askSessions(ctx, api, http.MethodGet, apiserver.SessionPath, &info); err != nil {
		return "", nil, err
	}
	for _, peer := range info.Peers {
		others = append(others, strings.TrimSuffix(peer.URL, console.Path))
	}
	return strings.TrimSuffix(info.Site, console.Path), others, nil
}

// subject is for whom a kubeconfig is.
type subject struct {
	user    string
	groups  []string
	expires time.Duration
}

// complete fills in an administrator, and refuses what would be somebody else.
func (s *subject) complete() error {
	switch {
	case s.user == "" && len(s.groups) > 0:
		return errors.New("--group needs --user: name the user who is in these groups")
	case s.user == "":
		s.user, s.groups = "admin", []string{adminapi.Group}
		return nil
	case strings.HasPrefix(s.user, "system:"):
		return fmt.Errorf("user %q: names that begin with system: are those of components; choose another", s.user)
	}
	for _, g := range s.groups {
		if g == "" || strings.HasPrefix(g, "system:") && g != adminapi.Group {
			return fmt.Errorf("group %q: groups that begin with system: are given by the API itself, all but %s; choose another and bind a role to it",
				g, adminapi.Group)
		}
	}
	if s.expires == 0 {
		s.expires = 365 * 24 * time.Hour
	}
	return nil
}

// hint says what the user can do next.
func (s *subject) hint() string {
	if slices.Contains(s.groups, adminapi.Group) {
		return ""
	}
	whom := "--user=" + s.user
	if len(s.groups) > 0 {
		whom = "--group=" + s.groups[0]
	}
	return fmt.Sprintf("%s may do what roles grant. For example, to see everything:\n  rookery create clusterrolebinding %s-view --clusterrole=view %s\n", s.user, s.user, whom)
}
