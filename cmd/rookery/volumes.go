package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func volumesCommand() *cobra.Command {
	c := &cobra.Command{Use: "volumes", Aliases: []string{"volume"}, Short: "List persistent volumes, where they are, and how old their copies are",
		Args: cobra.NoArgs,
		Long: `Lists persistent volumes with the peer that has their files, and those that have copies. A copy that
is "in sync" has every write that was synced. A copy with an age lacks the later writes. It takes over
automatically only if the volume's synchrony is turned off, and the copy is not outdated.
Data of deleted claims, and data that a volume went on without, is listed below them.
` + claimNames,
		Example: `  rookery volumes
  rookery volumes list -n shop -o json
  rookery volumes move shop/data pi3`}
	output, namespaces := cli.OutputFlag(c).WithJSONFlag(c), cli.NamespaceFilter(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var all []inventory.Volume
		if err := listAllOrOwn(c, "volumes", namespaces.Only(), &all); err != nil {
			return fmt.Errorf("list volumes: %w", err)
		}
		all = slices.DeleteFunc(all, func(v inventory.Volume) bool { return !hasClaim(namespaces, v.Claim) })
		return output.Print(c.OutOrStdout(), all, func() error {
			if len(all) == 0 && namespaces.Only() != "" {
				fmt.Fprintf(c.OutOrStdout(), "There are no volumes in namespace %s.\n", namespaces.Only())
			} else if err := printVolumes(c.OutOrStdout(), all, servicesOf(c, namespaces, all), time.Now()); err != nil {
				return err
			}
			return printKeptBelow(c, namespaces)
		})
	}
	cli.AddList(c)
	c.AddCommand(volumesMoveCommand(), volumesExportCommand(), volumesImportCommand(), volumesMountCommand(),
		volumesPromoteCommand(), volumesPointsCommand(), volumesKeptCommand(), volumesRestoreCommand(), volumesDiscardCommand(),
		volumesDiffCommand(), volumesScrubCommand(), volumesSynchronousCommand())
	return c
}

// hasClaim tells whether a claim, as NAMESPACE/NAME, is to be listed. "" is in no namespace.
func hasClaim(namespaces *cli.Namespaces, claim string) bool {
	namespace, _, _ := strings.Cut(claim, "/")
	return namespaces.Has(namespace)
}

// printKeptBelow adds kept data to the list of volumes, if there is any.
func printKeptBelow(c *cobra.Command, namespaces *cli.Namespaces) error {
	var data inventory.KeptData
	if err := listAllOrOwn(c, "kept", cmp.Or(namespaces.Only(), contextNamespace()), &data); err != nil {
		fmt.Fprintln(c.ErrOrStderr(), "Kept data cannot be listed:", err)
		return nil
	}
	items := keptIn(namespaces, data.Items)
	if len(items) == 0 {
		return nil
	}
	fmt.Fprintln(c.OutOrStdout(), "\nKept data:")
	return printKept(c.OutOrStdout(), items)
}

// servicesOf has the Compose services that mount each claim. The list is right without them too.
func servicesOf(c *cobra.Command, namespaces *cli.Namespaces, all []inventory.Volume) map[string]string {
	services := map[string]string{}
	if !slices.ContainsFunc(all, func(v inventory.Volume) bool { return v.Alias != "" }) {
		return services
	}
	if claims, err := liveClaims(c.Context(), namespaces.Only()); err == nil {
		for _, claim := range claims {
			if len(claim.Services) > 0 {
				services[claim.Key()] = " (" + printable.Line(strings.Join(claim.Services, ", ")) + ")"
			}
		}
	}
	return services
}

// shownClaim is a claim in a list: its alias, if the peer has sent one.
func shownClaim(claim, itsAlias string) string {
	return orDash(printable.Line(alias.Quote(cmp.Or(itsAlias, claim))))
}

func printVolumes(out io.Writer, all []inventory.Volume, services map[string]string, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "There are no volumes. A PersistentVolumeClaim makes one with the first pod that uses it.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "CLAIM\tVOLUME\tKIND\tSIZE\tPEER\tCOPIES")
	for _, v := range all {
		var copies []string
		for _, c := range v.Copies {
			switch {
			case c.Away: // that of an idle volume would seem fresh
				copies = append(copies, c.Peer+": away")
			case c.Unknown != "":
				copies = append(copies, c.Peer+": not known ("+c.Unknown+")")
			case c.Synchronous:
				copies = append(copies, c.Peer+": in sync")
			case c.At == nil:
				copies = append(copies, c.Peer+": not yet")
			default:
				copies = append(copies, fmt.Sprintf("%s: %s old", c.Peer, max(now.Sub(*c.At), 0).Round(time.Second)))
			}
			if c.Outdated && c.At != nil {
				copies[len(copies)-1] += " (outdated)"
			}
			if c.Outdated || c.At == nil {
				copies[len(copies)-1] += sentTo(c.Peer, v)
			}
		}
		peer := orDash(v.Peer)
		if v.Pool != "" {
			peer += " (pool " + printable.Line(v.Pool) + ")"
		}
		kind := v.Kind
		if v.Synchronous != "" {
			kind = synchronyName(v)
		} else if v.Direct != nil {
			kind = "not synchronous"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", shownClaim(v.Claim, v.Alias)+services[v.Claim], v.Name, kind,
			volumeSize(v), peer, orDash(strings.Join(copies, ", ")))
	}
	if slices.ContainsFunc(all, func(v inventory.Volume) bool { return len(mirrorsOf(v)) > 0 }) {
		fmt.Fprintln(w, "\nA failover to a copy that is in sync loses nothing that was synced.")
	}
	for _, v := range all {
		if v.Waits != "" {
			fmt.Fprintf(w, "\n%s %s\n", shownClaim(v.Claim, v.Alias), v.Waits)
		} else if v.Direct != nil {
			fmt.Fprintf(w, "\n%s\n", printable.Line(describeSynchrony(v)))
		}
	}
	return w.Flush()
}

// volumeSize is a volume's size limit, or what it uses if it has none.
func volumeSize(v inventory.Volume) string {
	switch {
	case v.Bytes > 0:
		return resource.NewQuantity(v.Bytes, resource.BinarySI).String()
	case v.Used > 0:
		return units.BytesSize(float64(v.Used)) + " used"
	}
	return "unlimited"
}

// sentTo says how far the transfer of a volume to a peer is; "": there is none.
func sentTo(peer string, v inventory.Volume) string {
	for _, t := range v.Transfers {
		if sent := units.BytesSize(float64(t.Sent)); t.Peer == peer && t.Total > t.Sent {
			return fmt.Sprintf(" (%s of about %s sent)", sent, units.BytesSize(float64(t.Total)))
		} else if t.Peer == peer {
			return " (" + sent + " sent)"
		}
	}
	return ""
}
