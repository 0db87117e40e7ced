package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"
	kube "k8s.io/component-base/version"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func versionCommand() *cobra.Command {
	c := cli.Local(&cobra.Command{
		Use: "version", Short: "Which rookery this is, and which Kubernetes API it speaks",
		Example: "  rookery version\n  rookery version -o json",
	})
	output := cli.OutputFlag(c)
	c.Flags().Bool("client", false, "as for kubectl; no cluster is asked in any case")
	c.RunE = func(c *cobra.Command, _ []string) error {
		v := thisVersion()
		return output.Print(c.OutOrStdout(), v, func() error { return v.print(c.OutOrStdout()) })
	}
	return c
}

type versionInfo struct {
	Version    string `json:"version"`
	Kubernetes string `json:"kubernetes"`
	Go         string `json:"go"`
	Platform   string `json:"platform"`
}

func thisVersion() versionInfo {
	return versionInfo{version, kube.Get().GitVersion, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
}

// print writes the line whose second word `peers add` and `upgrade` read on other machines.
func (v versionInfo) print(out io.Writer) error {
	_, err := fmt.Fprintf(out, "rookery %s (Kubernetes API %s, %s %s)\n", v.Version, v.Kubernetes, v.Go, v.Platform)
	return err
}
