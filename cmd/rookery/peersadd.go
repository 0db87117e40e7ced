package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/admin/machines/fleet"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func peersAddCommand() *cobra.Command {
	var packages, identity, name, configFile string
	c := &cobra.Command{
		Use: "add [USER@]HOST[:PORT]...", Short: "Make other machines peers, over SSH", Args: cobra.MinimumNArgs(1),
		Long: `Looks at each machine, installs Rookery and Podman where they are missing, checks
what else it lacks, and has it join this cluster. The user there has to be root,
or one that sudo asks for no password.

A machine of another architecture, or one without internet, needs packages:
--packages names a directory with rookery's and with those that it lacks.`,
		Example: `  rookery peers add pi@192.168.1.12 pi@192.168.1.13
  rookery peers add root@nas:2222 --name nas --packages ./packages`,
		RunE: func(c *cobra.Command, targets []string) error {
			if name != "" && len(targets) > 1 {
				return errors.New("--name is for one machine; the others are named after their host names")
			}
			op, err := operator(c, packages)
			if err != nil {
				return err
			}
			wish := machines.Wish{Name: name}
			if configFile != "" {
				if wish.Config, err = cli.ReadText(configFile, nil); err != nil {
					return err
				}
			}
			client, err := dial()
			if err != nil {
				return err
			}
			peers, err := client.Peers(c.Context())
			if err != nil {
				return fmt.Errorf("list the peers: %w", err)
			}
			token, err := client.CreateToken(c.Context(), time.Hour)
			if err != nil {
				return fmt.Errorf("create token: %w", err)
			}
			wish.Join, wish.Token, wish.Cluster = token.Address, token.Token, members{token.Token, peers}
			err = op.Add(c.Context(), targets, identity, wish, check.BootCure)
			return errors.Join(err, client.RevokeToken(context.WithoutCancel(c.Context()), token.ID))
		},
	}
	c.Flags().StringVar(&packages, "packages", "", "directory with packages to install there")
	c.Flags().StringVarP(&identity, "identity", "i", "", "file of the SSH key (default: as ssh chooses)")
	c.Flags().StringVar(&name, "name", "", "name of the peer (default: the machine's)")
	c.Flags().StringVar(&configFile, "config", "", "configuration file to give them, such as this machine's (default: what they have)")
	return c
}

// members are the peers of the cluster that has made a token.
type members struct {
	token string
	peers []adminapi.PeerInfo
}

// Has implements [machines.Cluster].
func (m members) Has(peer string, ca *x509.Certificate) bool {
	token, err := cluster.ParseToken(m.token)
	return err == nil && token.Pin == identity.Pin(ca) &&
		slices.ContainsFunc(m.peers, func(p adminapi.PeerInfo) bool { return p.Name == peer })
}

// operator offers other machines this program, and the packages of a directory if one is given.
func operator(c *cobra.Command, packages string) (op fleet.Operator, err error) {
	op = fleet.Operator{
		Offer:   machines.Offer{Version: version, Arch: runtime.GOARCH},
		Targets: machines.Targets(filepath.Join(dataDir(), "ssh-targets.json")),
		Out:     c.OutOrStdout(), Meter: meterOn(c.ErrOrStderr()),
	}
	if op.Offer.Program, err = os.Executable(); err == nil && packages != "" {
		op.Offer.Packages, err = machines.Packages(packages)
	}
	return op, err
}

func meterOn(stderr io.Writer) machines.Meter {
	return func(label string, total int64) (io.Writer, func()) {
		p := cli.NewProgress(stderr, label, total)
		return p, p.Done
	}
}
