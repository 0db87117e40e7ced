package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func bundleInspectCommand() *cobra.Command {
	c := cli.Local(&cobra.Command{
		Use: "inspect FILE", Short: "Check that a bundle is whole, and show what it has", Args: cobra.ExactArgs(1),
		Long:    "It reads all of the file, and needs no cluster. Without --key it does not judge who has signed it.",
		Example: "  rookery bundle inspect site-2.tar.zst --key fleet.pub",
	})
	keyFile := c.Flags().String("key", "", "fail unless this public key has signed it")
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var info bundle.Info
		err := bundle.ReadFile(args[0], meterOn(c.ErrOrStderr()), func(r *bundle.Reader) error {
			info = r.Info
			return r.Check()
		})
		if err != nil {
			return err
		}
		if *keyFile != "" {
			key, err := readPublicKey(*keyFile)
			if err != nil {
				return fmt.Errorf("--key: %w", err)
			}
			if info.Key != key.String() {
				return fmt.Errorf("%s is %s; the key of --key, %s, has not signed it", args[0], bundleTitle(info), key.ID())
			}
		}
		return output.Print(c.OutOrStdout(), info, func() error { return describeBundle(c.OutOrStdout(), info) })
	}
	return c
}

// bundleInfo reads only the list of a bundle.
func bundleInfo(path string) (info bundle.Info, err error) {
	err = bundle.ReadFile(path, nil, func(r *bundle.Reader) error {
		info = r.Info
		return nil
	})
	return info, err
}

// bundleTitle is as "bundle 17 of site, signed by the key 5F1C0A9B3D7E2468".
func bundleTitle(info bundle.Info) string {
	switch {
	case info.Name == "":
		return "a bundle without a name or a signature"
	case info.Key == "":
		return fmt.Sprintf("bundle %d of %s, not signed", info.Serial, info.Name)
	}
	return fmt.Sprintf("bundle %d of %s, signed by the key %s", info.Serial, info.Name, info.Signer())
}

func describeBundle(out io.Writer, info bundle.Info) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, bundleTitle(info))
	fmt.Fprintf(w, "made:\t%s\n", info.Made.Format(time.RFC3339))
	fmt.Fprintf(w, "rookery:\t%s, program: %s\n", info.Version, cmp.Or(strings.Join(info.Programs(), ", "), "left out"))
	if info.Since != 0 {
		fmt.Fprintf(w, "needs:\tbundle %d; layers left out: %d\n", info.Since, info.LeftOut())
	}
	for _, image := range info.Images {
		fmt.Fprintf(w, "image:\t%s (%s)\n", cmp.Or(strings.Join(image.Names, ", "), image.String()), image.Arch)
	}
	var size int64
	for _, part := range info.Parts {
		size += part.Size
		if top, _, _ := strings.Cut(part.Name, "/"); top == bundle.Packages || top == bundle.Manifests ||
			part.Name == bundle.Files || part.Name == bundle.ImageArchive {
			fmt.Fprintf(w, "part:\t%s\n", printable.Line(part.Name))
		}
	}
	fmt.Fprintf(w, "unpacked:\t%s\n", units.BytesSize(float64(size)))
	return w.Flush()
}
