package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
)

// target is the cluster that this command line names. It is a package variable because it overrides KUBECONFIG, which
// is the whole process's too. [rootCommand] makes it anew.
var target = &clusterFlags{}

// clusterFlags are the flags of a kubeconfig, as kubectl has them.
type clusterFlags struct {
	kubeconfig string
	overrides  clientcmd.ConfigOverrides
	flags      pflag.FlagSet
	peers      failover.Finder
	outdated   outdated.Detector
}

func newClusterFlags() *clusterFlags {
	f := &clusterFlags{}
	cli.ClusterFlags(&f.flags, &f.kubeconfig, &f.overrides)
	return f
}

// addTo gives c those of the flags whose names it does not use for something else.
func (f *clusterFlags) addTo(c *cobra.Command) { c.Flags().AddFlagSet(&f.flags) }

// args are the flags that were given, for a kubectl that is to reach the same cluster.
func (f *clusterFlags) args() (args []string) {
	f.flags.VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			args = append(args, "--"+flag.Name+"="+value)
		}
	})
	return args
}

// configFlag is --config. It sets ROOKERY_CONFIG, so that the programs that this one starts read the same file.
type configFlag struct{ path string }

// Set implements pflag.Value.
func (f *configFlag) Set(path string) (err error) {
	if path == "" {
		return errors.New("name a file")
	}
	if f.path, err = filepath.Abs(path); err != nil {
		return err
	}
	return os.Setenv(envPrefix+"CONFIG", f.path)
}

// String implements pflag.Value.
func (f *configFlag) String() string { return f.path }

// Type implements pflag.Value.
func (f *configFlag) Type() string { return "file" }

// check refuses a file that was named and cannot be used, for the verbs that would go on without it.
func (f *configFlag) check() error {
	if f.path == "" {
		return nil
	}
	_, err := readConfig()
	return err
}
